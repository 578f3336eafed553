//! Writers that submit 100 transactions at once.

use crate::fill::fill;
use crate::report::Report;
use crate::session::Session;

const BATCH: usize = 100;

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    fill("fillbatch", session, |writer| {
        let mut more = true;
        while more {
            let mut starts = Vec::new();
            let mut prewrites = Vec::new();
            while starts.len() < BATCH {
                more = writer.quota.take();
                if !more {
                    break;
                }
                let (start, prewrite) = writer.new_prewrite();
                starts.push(start);
                prewrites.push(prewrite);
            }
            if starts.is_empty() {
                break;
            }
            writer.write(prewrites)?;
            let commits = starts.into_iter().map(|start| writer.new_commit(start)).collect();
            writer.write(commits)?;
        }
        Ok(())
    })
}
