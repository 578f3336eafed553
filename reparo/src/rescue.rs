//! The interactive dialog of `reparo rescue`.

use std::io::Write as _;
use std::path::Path;

use anyhow::{Context as _, Result};
use binlog_cli::text::wrapped;
use binlog_rescue::{
    Cluster, GroupAnswers, Listing, Question, Request, RescueSettings, Verdict, group_lines,
    is_wrong_password, preview,
};
use binlog_runner::Context;
use binlog_sql_client::Destination;
use binlog_state_tables::action_log::{ActionLog, ActionOutcome};

use crate::report_output::ReportOutput;
use crate::settings::rescue::{Consent, RescueTask};
use crate::terminal;

/// Runs the rescue. Returns whether it achieved what the command asked for.
pub(crate) async fn run(mut task: RescueTask, context: &Context) -> Result<bool> {
    let mut output = ReportOutput::open(&task.log.format, Path::new(""))?;
    let mut cluster = connect(&mut task.settings).await?;
    let mut with_server = Context::with_masks(context.masks.clone());
    if let Destination::MySql(server) = &task.settings.live {
        say(&cluster.hold_gc().await?);
        with_server.live = Some(server.clone());
    }
    let mut listing = None;
    if task.reverts.is_empty() {
        let found = Listing::search_for(&mut cluster, &task.incidents, context).await?;
        let listing = listing.insert(found);
        if task.incidents.is_empty() {
            listing.add_earlier_drops(&mut cluster, context).await;
            listing.find_authors(&with_server).await;
            output.write(&listing, || listing.to_json())?;
            return Ok(true);
        }
    }
    // Each round of answers produces a new plan.
    let request = loop {
        let mut request = match &listing {
            Some(listing) => {
                Request::rescue(&mut cluster, listing, &task.incidents, context).await?
            }
            None => Request::revert(&mut cluster, &task.reverts).await?,
        };
        request.check_grants(&mut cluster).await?;
        let has_questions = !request.proposal.questions().is_empty();
        if has_questions || task.consent != Consent::Given {
            request.add_samples(&cluster, context).await?;
        }
        if task.consent == Consent::Given {
            break request;
        }
        let plan = preview(&mut cluster, &request, context).await?;
        output
            .write(&wrapped(&plan.lines().join("\n")), || plan.to_json(&request, &context.masks))?;
        if task.consent == Consent::Ask && terminal::is_present() {
            if has_questions {
                cluster.set_answers(ask_questions(&request, context).await?);
                continue;
            }
            if ask("Run this plan?", Some(false)).await? {
                break request;
            }
        }
        let mut command = request.proposed_command();
        let answers = if command == request.command { "" } else { " with the proposed answers" };
        command.extend(task.settings.dismissed.iter().map(|digest| format!(" -dismiss {digest}")));
        say(&format!("Nothing was changed. To run the plan{answers}:\n    {command} -yes"));
        return Ok(task.consent == Consent::Withheld);
    };

    let mut log =
        ActionLog::new(Some(&task.settings.live)).with_time_base(task.options.time_base.clone());
    let result = binlog_rescue::run(&mut cluster, &request, context, &mut log, &say).await;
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

async fn ask_questions(request: &Request, context: &Context) -> Result<GroupAnswers> {
    let mut answers = request.answers.clone();
    for (Question { topic, groups }, number) in request.proposal.questions().into_iter().zip(1..) {
        let agrees = !groups[0].is_undecided()
            && ask(&format!("Question {number}: {topic}. Do as proposed?"), Some(true)).await?;
        for group in groups {
            let text = format!("{}\nRevert it?", group_lines(group, &context.masks).join("\n"));
            let is_mistake = match group.proposal {
                Some(proposal) if agrees => proposal,
                proposal => ask(&text, proposal).await?,
            };
            answers.add(&group.id, is_mistake);
        }
    }
    Ok(answers)
}

/// Asks a yes/no question. An empty answer selects `default`. Without a default it ends the dialog,
/// which is required because end of input reads as an empty answer.
async fn ask(question: &str, default: Option<bool>) -> Result<bool> {
    let choices = default.map_or("[y/n]", |is_yes| if is_yes { "[Y/n]" } else { "[y/N]" });
    loop {
        match terminal::ask(&format!("{question} {choices} ")).await?.trim().to_lowercase().as_str()
        {
            "" => return default.context("a question has no answer. Nothing was changed"),
            "y" | "yes" => return Ok(true),
            "n" | "no" => return Ok(false),
            _ => say("Type y or n."),
        }
    }
}
