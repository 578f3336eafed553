//! A person who knows only TiDB's address, and runs what reparo prints.

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::{Shell, unwrapped};
use binlog_types::Ts;
use serde_json::Value;

use crate::site::Site;

pub(super) struct User {
    shell: Shell,
    pub(super) first_command: String,
    pub(super) transcript: String,
    /// Knows that each entry of the list is a whole mistake, and so gets no question about groups.
    pub(super) trusts_the_list: bool,
}

pub(super) struct Answer {
    pub(super) code: Option<i32>,
    pub(super) text: String,
}

impl User {
    /// The cluster has the incidents of other tests before `start`.
    pub(super) fn new(site: &Site, start: Ts) -> Result<Self> {
        let first_command =
            format!("reparo rescue -live {} -start {start}", site.source.client().url());
        Ok(User {
            shell: Shell::new()?,
            first_command,
            transcript: String::new(),
            trusts_the_list: false,
        })
    }

    pub(super) fn run(&mut self, command: &str) -> Result<Answer> {
        let (code, text) = self.shell.try_run(&format!("{command} 2>&1"))?;
        let text = unwrapped(&text);
        self.transcript += &format!("$ {command}\n{text}");
        Ok(Answer { code, text })
    }

    /// Returns the commands for the open incidents.
    pub(super) fn list(&mut self, flags: &str) -> Result<Vec<String>> {
        let Answer { code, text } = self.run(&format!("{} {flags}", self.first_command))?;
        ensure!(code == Some(0) && !text.contains("[INFO]"), "the list is wrong: {text}");
        let commands = text.lines().map(str::trim).filter(|line| line.starts_with("reparo rescue"));
        let answer = if self.trusts_the_list { " -except others" } else { "" };
        Ok(commands
            .map(|line| line.replace(" -incident", &format!("{answer} -incident")))
            .collect())
    }

    /// Runs a command, and answers its questions. Updates `command` to the last one.
    pub(super) fn confirm(
        &mut self,
        command: &mut String,
        kill_after: Option<f64>,
    ) -> Result<Answer> {
        loop {
            if let Some(seconds) = kill_after {
                self.run(&format!(
                    "timeout -s KILL {seconds:.2} {command} -yes -rate 500 -batch 100"
                ))?;
            }
            let answer = self.run(&format!("{command} -yes"))?;
            let last = answer.text.lines().last().unwrap_or_default();
            let verdict = if answer.code == Some(0) {
                "incident is undone"
            } else {
                "incident is NOT fully undone:"
            };
            ensure!(
                last.starts_with("The ") && last.contains(verdict),
                "the last line is no verdict: {last}"
            );
            let lines = answer.text.lines().map(str::trim);
            let mut offers = lines.filter(|line| line.starts_with("reparo rescue -live"));
            match offers.find(|next| next != command && is_true(next)) {
                Some(next) => next.clone_into(command),
                None if answer.text.contains("-v has a command") => *command += " -v",
                None if answer.text.contains("For each ?") => self.decide(command)?,
                None => return Ok(answer),
            }
        }
    }

    /// Answers the undecided groups. The shop's own work never stops, so what the plan has not seen
    /// before belongs to the accident.
    fn decide(&mut self, command: &mut String) -> Result<()> {
        let text = self.run(&format!("{command} -dry-run -format json"))?.text;
        let json = text.lines().find(|line| line.starts_with('{')).context("no JSON")?;
        let plan: Value = serde_json::from_str(json)?;
        *command =
            plan["proposed_command"].as_str().context("no command")?.replace(" -format json", "");
        let groups = plan["groups"].as_array().into_iter().flatten();
        for group in groups.filter(|group| group["undecided"] == true) {
            let reason = group["reason"].to_string();
            let is_new = ["too little history", "after the incident emptied"]
                .iter()
                .any(|text| reason.contains(text));
            // A DDL in the middle of an order gives it a new shape, but it still writes the log.
            let summary = group["summary"].to_string();
            let is_order = summary.contains("inserted into shop.log") && summary.contains(';');
            *command += &format!(
                " -{} {}",
                if is_new && !is_order { "also" } else { "except" },
                group["id"]
            );
        }
        Ok(())
    }
}

/// Whether the answer at the end of a command is true of the shop, which sets prices and cities.
fn is_true(command: &str) -> bool {
    let is_set = command.ends_with(".price") || command.ends_with(".city");
    match command.rsplit(' ').nth(1) {
        Some("-counters") => !is_set,
        Some("-keep-newer") => is_set,
        _ => true,
    }
}
