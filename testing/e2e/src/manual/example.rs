//! Finds the commands in a page, and the output that the page shows under them.

/// The names that the packages install.
pub(super) const PROGRAMS: [&str; 6] =
    ["pump", "drainer", "arbiter", "reparo", "binlogctl", "binlog-tools"];

/// A command of the manual.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Example {
    /// The name of the page's file, without `.md`.
    pub page: String,
    /// The command, in one line.
    pub command: String,
    /// The lines up to the next prompt. `None` in an `sh` block, which has only commands.
    pub output: Option<String>,
}

impl Example {
    /// Finds the lines of `sh` blocks, and the lines with a prompt in all other blocks.
    pub fn all_in(page: &str, markdown: &str) -> Vec<Self> {
        let mut examples = Vec::new();
        let mut lines = markdown.lines();
        while let Some(line) = lines.next() {
            let Some(language) = line.trim().strip_prefix("```") else { continue };
            // A block in a list is indented.
            let indent = &line[..line.len() - line.trim_start().len()];
            let block = lines.by_ref().take_while(|line| line.trim() != "```");
            let block = block.map(|line| line.strip_prefix(indent).unwrap_or(line));
            examples.extend(Self::all_in_block(page, language, block));
        }
        examples
    }

    fn all_in_block<'a>(
        page: &str,
        language: &str,
        mut lines: impl Iterator<Item = &'a str>,
    ) -> Vec<Self> {
        let has_output = language != "sh";
        let mut examples: Vec<Self> = Vec::new();
        while let Some(line) = lines.next() {
            let after_prompt = line.strip_prefix("$ ").or(line.strip_prefix("# "));
            let command = if has_output { after_prompt } else { Some(line.trim()) };
            if let Some(command) = command {
                examples.push(Example {
                    page: page.to_owned(),
                    command: with_continuations(command, &mut lines),
                    output: has_output.then(String::new),
                });
            } else if let Some(Example { output: Some(output), .. }) = examples.last_mut() {
                output.push_str(line);
                output.push('\n');
            }
        }
        examples
    }

    /// Whether the command starts one of our programs.
    pub fn is_ours(&self) -> bool {
        let name = self.command.split(' ').next().unwrap_or_default();
        name == "tools" || PROGRAMS.contains(&name)
    }
}

/// Appends the next line to `first` as long as the command ends with a backslash.
fn with_continuations<'a>(first: &str, lines: &mut impl Iterator<Item = &'a str>) -> String {
    let mut command = first.to_owned();
    while command.ends_with('\\') {
        command.pop();
        command.push_str(lines.next().unwrap_or_default().trim());
    }
    command
}
