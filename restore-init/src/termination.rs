//! The exit code, the last line on standard error, and the termination message for the kubelet.

use std::{collections::BTreeSet, fs, io::Write, path::Path, process::ExitCode};

use api::init_protocol::data_owner::EXIT_FOREIGN_DATA;
use api::init_protocol::drill::{DrillReport, DrillResult};
use api::init_protocol::restore_report::{RESTORED, RestoreReport};
use archive_reader::Code;
use serde::Serialize;

use crate::data_dir::marker::AlarmRemarks;
use crate::guard::GuardDecision;
use crate::output::{note, print};
use crate::restore::{Outcome, Waits};

/// The termination message of the guard. The operator reads `reason` and shows `message`.
#[derive(Debug, Serialize)]
struct Message<'a> {
    reason: &'a str,
    message: &'a str,
}

/// The termination message of a restore.
#[derive(Debug, Serialize)]
struct Restore<'a> {
    #[serde(flatten)]
    report: &'a RestoreReport,
    #[serde(skip_serializing_if = "Option::is_none")]
    waited: Option<Waits>,
    #[serde(rename = "alarmRemarks", skip_serializing_if = "AlarmRemarks::is_empty")]
    alarm_remarks: &'a AlarmRemarks,
    #[serde(rename = "warningCodes", skip_serializing_if = "Option::is_none")]
    warning_codes: Option<&'a BTreeSet<Code>>,
}

/// Reports the decision of the guard, and gives the exit code from `guard --help`.
pub(crate) fn report_guard(outcome: anyhow::Result<GuardDecision>, log: &Path) -> ExitCode {
    match outcome {
        Ok(GuardDecision::Start(why)) => {
            eprintln!("etcd may start: {why}");
            ExitCode::SUCCESS
        }
        Ok(GuardDecision::DataLost(message)) => {
            write_message(log, "DataLost", &message);
            ExitCode::from(3)
        }
        Ok(GuardDecision::ForeignData(message)) => {
            write_message(log, "ForeignData", &message);
            ExitCode::from(EXIT_FOREIGN_DATA)
        }
        Ok(GuardDecision::Ended(signal)) => {
            eprintln!("terminated by a signal before etcd could start");
            ExitCode::from(128 + signal)
        }
        Err(error) => {
            write_message(log, "Undecided", &format!("{error:#}"));
            ExitCode::FAILURE
        }
    }
}

/// Reports the result of a restore, and gives the exit code from `run --help`.
pub(crate) fn report_restore(outcome: &Outcome, log: &Path, json: bool) -> ExitCode {
    let RestoreReport { reason, message, .. } = &outcome.report;
    outcome.waited.into_iter().for_each(print);
    if reason == RESTORED && outcome.report.already_restored {
        print(format_args!("Nothing was restored: {message}"));
    } else if reason == RESTORED {
        print(format_args!("{reason}: {message}"));
    } else {
        note(format_args!("{reason}: {message}"));
    }
    let warning_codes = outcome.warning_codes.as_ref();
    publish(
        &Restore {
            report: &outcome.report,
            waited: outcome.waited,
            alarm_remarks: &outcome.alarm_remarks,
            warning_codes,
        },
        log,
        json,
    );
    ExitCode::from(outcome.exit)
}

/// Reports the result of a drill. The steps of a successful one are printed already.
pub(crate) fn report_drill(report: &DrillReport, exit: u8, log: &Path, json: bool) -> ExitCode {
    if report.result != DrillResult::Proven {
        note(format_args!("{}: {}", report.result.as_str(), report.message));
    }
    publish(report, log, json);
    ExitCode::from(exit)
}

fn publish(report: &impl Serialize, log: &Path, json: bool) {
    let Some(line) = line(report) else { return };
    // Without a kubelet the file does not exist, and is not created.
    if log.exists() {
        write(log, &line);
    }
    if json
        && let Err(error) = telemetry::PrintableJson(std::io::stdout()).write_all(line.as_bytes())
    {
        eprintln!("the report could not be printed: {error}");
    }
}

/// Prints the error; for commands without a termination message.
pub(crate) fn report_error(outcome: anyhow::Result<()>) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            note(format_args!("{error:#}"));
            ExitCode::FAILURE
        }
    }
}

fn write_message(log: &Path, reason: &str, message: &str) {
    note(format_args!("{reason}: {message}"));
    if let Some(line) = line(&Message { reason, message }) {
        write(log, &line);
    }
}

fn line(message: &impl Serialize) -> Option<String> {
    match serde_json::to_string(message) {
        Ok(line) => Some(line + "\n"),
        Err(error) => {
            eprintln!("the termination message could not be created: {error}");
            None
        }
    }
}

/// An error here must not change the exit code, which is more important.
fn write(log: &Path, line: &str) {
    if let Err(error) = fs::write(log, line) {
        eprintln!("the termination message could not be written to {}: {error}", log.display());
    }
}
