//! The pumps that share the cluster.

use std::process::Command;

use anyhow::{Result, ensure};
use binlog_e2e::program;

use crate::node::Node;
use crate::site::{PATIENCE, ends_of_logs};

pub(super) struct Pumps {
    pub(super) nodes: Vec<Node>,
    pd_url: String,
}

impl Pumps {
    pub(super) fn start(pd_url: String, selections: &[&str]) -> Result<Self> {
        let start = |selection: &&str| Node::start("pump", &pd_url, &config(selection));
        let nodes = selections.iter().map(start).collect::<Result<_>>()?;
        Ok(Pumps { nodes, pd_url })
    }

    /// Fails if the pump has ended by itself.
    pub(super) fn kill9(&mut self, pump: usize) -> Result<()> {
        let node = &mut self.nodes[pump];
        node.ensure_running()?;
        node.process.kill9();
        ensure!(!node.process.is_running(), "pump {pump} has survived kill -9");
        Ok(())
    }

    pub(super) fn restart(&mut self, pump: usize, selection: &str) -> Result<()> {
        self.nodes[pump].restart_with(&config(selection))
    }

    /// Stops the pumps, and removes them from the cluster. Their directories stay.
    pub(super) fn take_offline(&mut self) -> Result<()> {
        for node in &mut self.nodes {
            node.ensure_running()?;
            ensure!(node.process.stop(PATIENCE)?.success(), "{}", node.process.output());
            let output = Command::new(program("binlogctl"))
                .args(["update-pump", "-state=offline", "-pd-urls", &self.pd_url])
                .args(["-node-id", &node.id()])
                .output()?;
            ensure!(output.status.success(), "{output:?}");
        }
        Ok(())
    }

    pub(super) fn logs(&self) -> String {
        ends_of_logs(&self.nodes)
    }
}

fn config(selection: &str) -> String {
    format!("capture = true\n{selection}")
}
