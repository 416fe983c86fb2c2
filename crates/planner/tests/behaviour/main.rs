//! What the planner does, case by case.
//!
//! Each test takes a healthy cluster, changes what the test is about, and says in its name what must follow. Rules for
//! every input are in `properties`, rules over time in `model`.

#[cfg(test)]
mod adoption;
#[cfg(test)]
mod advice;
#[cfg(test)]
mod archive;
#[cfg(test)]
mod builder;
#[cfg(test)]
mod clock;
#[cfg(test)]
mod closed_way;
mod create;
#[cfg(test)]
mod deadline;
#[cfg(test)]
mod failed_template;
#[cfg(test)]
mod hibernation;
#[cfg(test)]
mod image_rollout;
#[cfg(test)]
mod in_place;
#[cfg(test)]
mod kept_out;
#[cfg(test)]
mod last_resort;
#[cfg(test)]
mod maintenance;
#[cfg(test)]
mod mode_rollout;
mod no_quorum;
#[cfg(test)]
mod overrides;
mod recovery;
mod replace;
mod restore;
mod scale_down;
mod scale_up;
#[cfg(test)]
mod shutdown;
#[cfg(test)]
mod template_rollout;
#[cfg(test)]
mod tls_modes;
mod unmanaged;
mod unmanaged_quorum_loss;
mod volumes;
#[cfg(test)]
mod words;
