//! The answer of one member to a status call.

use etcd::{MemberClient, MemberId, MemberStatus};

use crate::certificates::connections::Answer;

pub struct MemberAnswer {
    pub client: Option<MemberClient>,
    pub status: Result<MemberStatus, etcd::Error>,
}

impl From<Answer> for MemberAnswer {
    fn from(answer: Answer) -> Self {
        match answer {
            Answer::Unreachable(error) => Self { client: None, status: Err(error) },
            Answer::Failed { client, error } => Self { client: Some(*client), status: Err(error) },
            Answer::Status { client, status } => Self { client: Some(*client), status: Ok(status) },
        }
    }
}

/// The answer of a member without a pod, at one URL.
pub struct OldMemberAnswer {
    pub url: String,
    pub answer: MemberAnswer,
}

impl OldMemberAnswer {
    pub fn id(&self) -> Option<MemberId> {
        self.answer.status.as_ref().ok().map(|status| status.member_id)
    }
}

/// The status of a sound voter of etcd 3.6 that leads.
#[cfg(test)]
pub fn leader_status(id: u64, cluster_id: etcd::ClusterId) -> MemberStatus {
    MemberStatus {
        member_id: MemberId(id),
        cluster_id,
        version: "3.6.16".into(),
        storage_version: "3.6.0".into(),
        db_size: 1,
        db_size_in_use: 1,
        leader: Some(MemberId(id)),
        revision: 1,
        raft_term: 1,
        raft_index: 1,
        raft_applied_index: 1,
        is_learner: false,
        errors: Vec::new(),
    }
}
