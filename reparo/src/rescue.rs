//! The dialogue of `reparo rescue`.

use std::io::Write as _;
use std::path::Path;

use anyhow::Result;
use binlog_database::Destination;
use binlog_rescue::{
    Cluster, Listing, Request, RescueSettings, Verdict, is_wrong_password, preview,
};
use binlog_task::Context;
use binlog_task::bookkeeping::action_log::{ActionLog, ActionOutcome};
use serde_json::json;

use crate::report_output::ReportOutput;
use crate::settings::rescue::{Consent, RescueTask};
use crate::terminal;

/// Returns whether the user has got what the command asks for.
pub(crate) async fn run(mut task: RescueTask, context: &Context) -> Result<bool> {
    let mut output = ReportOutput::open(&task.log.format, Path::new(""))?;
    let mut cluster = Box::pin(connect(&mut task.settings)).await?;
    let mut with_server = Context::with_masks(context.masks.clone());
    if let Destination::MySql(server) = &task.settings.live {
        say(&Box::pin(cluster.hold_gc()).await?);
        with_server.live = Some(server.clone());
    }
    let request = if task.reverts.is_empty() {
        let mut listing =
            Box::pin(Listing::search_for(&mut cluster, &task.incidents, context)).await?;
        if task.incidents.is_empty() {
            Box::pin(listing.add_earlier_drops(&mut cluster, context)).await;
            listing.find_authors(&with_server).await;
            output.write(&listing, || listing.to_json())?;
            return Ok(true);
        }
        Box::pin(Request::rescue(&mut cluster, &listing, &task.incidents)).await?
    } else {
        Box::pin(Request::revert(&mut cluster, &task.reverts)).await?
    };
    request.check_grants(&mut cluster).await?;
    if task.consent != Consent::Given {
        let lines = Box::pin(preview(&mut cluster, &request, context)).await?;
        let command = format!("{} -yes", request.command);
        output.write(&lines.join("\n"), || json!({"plan": lines, "rescue": command}))?;
        if task.consent == Consent::Withheld || !is_confirmed().await? {
            say(&format!("Nothing was changed. To run the plan:\n    {command}"));
            return Ok(task.consent == Consent::Withheld);
        }
    }

    let mut log = ActionLog::new(Some(&task.settings.live));
    let result =
        Box::pin(binlog_rescue::run(&mut cluster, &request, context, &mut log, &say)).await;
    let outcome = |verdict: &Verdict| ActionOutcome {
        range: request.range(),
        rows: verdict.returned_rows,
        detail: if verdict.is_complete() { "" } else { "a part of the incident is not undone" },
    };
    if let Err(why) = log.end(result.as_ref().map(outcome)).await {
        say(&format!("This command is missing in the action log of the database: {why}"));
    }
    let verdict = result?;
    output.write(&verdict, || verdict.to_json())?;
    Ok(verdict.is_complete())
}

fn say(line: &str) {
    // A closed terminal must not stop a rescue.
    let _ = writeln!(std::io::stderr(), "{line}");
}

async fn connect(settings: &mut RescueSettings) -> Result<Cluster> {
    match Cluster::connect(settings.clone()).await {
        Err(error) if is_wrong_password(&error) && terminal::is_present() => {
            if let Destination::MySql(server) = &mut settings.live {
                server.password = terminal::ask_secret(&format!("Password for {server}: ")).await?;
            }
            Cluster::connect(settings.clone()).await
        }
        Err(error) if is_wrong_password(&error) => {
            Err(error
                .context("put the password into the environment variable Reparo_LIVE_DB_PASSWORD"))
        }
        result => result,
    }
}

async fn is_confirmed() -> Result<bool> {
    if !terminal::is_present() {
        return Ok(false);
    }
    let answer = terminal::ask("Run this plan? [y/N] ").await?;
    Ok(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"))
}
