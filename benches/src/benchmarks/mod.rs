//! All benchmarks, and the table of their names.

mod age;
mod capture;
mod capture_cost;
mod capture_shared;
mod compress;
mod decode;
mod drain;
mod far;
mod fillbatch;
mod fillgc;
mod filllarge;
mod fillrandomcommit;
mod fillsync;
mod gc;
mod growth;
mod grpcbare;
mod grpclarge;
mod grpcoriginal;
mod grpcpull;
mod grpcscan;
mod grpcwrite;
mod incidents;
mod index;
mod lag;
mod rawappend;
mod rawiterate;
mod readrange;
mod readseq;
mod readwhilewriting;
mod reopen;
mod repair;
mod rescue;
mod saving;
mod soak;
mod tail;
mod upkeep;
mod watcher;

use std::fmt::Write as _;

use anyhow::Context as _;

use crate::report::Report;
use crate::session::Session;

/// An entry of the table.
#[derive(Debug)]
pub(crate) struct Benchmark {
    pub(crate) name: &'static str,
    about: &'static str,
    pub(crate) run: fn(&mut Session) -> anyhow::Result<Report>,
    /// The benchmark that this one is compared with, if both run.
    pub(crate) baseline: Option<&'static str>,
}

#[rustfmt::skip]
const BENCHMARKS: &[Benchmark] = &[
    Benchmark { name: "fillsync", run: fillsync::run, baseline: Some("rawappend"),
        about: "--threads writers write the prewrite and the commit of each transaction, and wait \
                for each acknowledgement" },
    Benchmark { name: "fillbatch", run: fillbatch::run, baseline: None,
        about: "like fillsync, but each writer submits 100 transactions at once" },
    Benchmark { name: "fillrandomcommit", run: fillrandomcommit::run, baseline: None,
        about: "like fillsync, but each writer has 8 open transactions, and commits them in random \
                order" },
    Benchmark { name: "filllarge", run: filllarge::run, baseline: None,
        about: "fillsync twice, the second time concurrently with transactions of 100 MB; compares \
                latency and memory" },
    Benchmark { name: "fillgc", run: fillgc::run, baseline: None,
        about: "like fillsync, while GC deletes all records older than --retention; shows how much \
                compaction writes" },
    Benchmark { name: "rawappend", run: rawappend::run, baseline: None,
        about: "baseline: compress, append and fdatasync the same payloads, in batches as large as \
                in the last fill" },
    Benchmark { name: "compress", run: compress::run, baseline: None,
        about: "zstd's ratio and speed on the generated payloads, compared with the recorded ones \
                in --fixture" },
    Benchmark { name: "readseq", run: readseq::run, baseline: Some("rawiterate"),
        about: "scan all records in order" },
    Benchmark { name: "rawiterate", run: rawiterate::run, baseline: None,
        about: "baseline: read the same data with a RocksDB iterator" },
    Benchmark { name: "readrange", run: readrange::run, baseline: None,
        about: "scan 1000 short ranges at random positions" },
    Benchmark { name: "readwhilewriting", run: readwhilewriting::run, baseline: None,
        about: "scan all records repeatedly while --threads writers write" },
    Benchmark { name: "tail", run: tail::run, baseline: None,
        about: "follow the watermark while --threads writers write; latency is from a commit's \
                submission until it is read" },
    Benchmark { name: "gc", run: gc::run, baseline: None,
        about: "fill the store, then delete the older half while --threads writers write; shows \
                disk space and latency" },
    Benchmark { name: "reopen", run: reopen::run, baseline: None,
        about: "open a store after a crash" },
    Benchmark { name: "index", run: index::run, baseline: None,
        about: "write --num transactions of 10 rows into 1000 tables, alternately with and without \
                the indexer; then find single rows" },
    Benchmark { name: "age", run: age::run, baseline: None,
        about: "write, index and count --num transactions in a new store, and in one with \
                --old-files fabricated files" },
    Benchmark { name: "grpcwrite", run: grpcwrite::run, baseline: Some("grpcoriginal"),
        about: "--threads writers send prewrites and commits to a pump, ours or the Go \
                implementation" },
    Benchmark { name: "grpcbare", run: grpcbare::run, baseline: None,
        about: "baseline: the same calls to a server that answers at once and stores nothing" },
    Benchmark { name: "grpcoriginal", run: grpcoriginal::run, baseline: None,
        about: "baseline: the same calls to the Go pump in --original" },
    Benchmark { name: "grpclarge", run: grpclarge::run, baseline: None,
        about: "send six transactions of 100 MB to a local pump at once, at each --round-trip" },
    Benchmark { name: "grpcpull", run: grpcpull::run, baseline: None,
        about: "read by PullBinlogs what grpcwrite wrote, or the first --num transactions of the \
                pump" },
    Benchmark { name: "grpcscan", run: grpcscan::run, baseline: Some("rawiterate"),
        about: "like grpcpull, but by Store.Scan, which only our pumps have" },
    Benchmark { name: "soak", run: soak::run, baseline: None,
        about: "a whole pump at a fixed rate for --duration or 30 minutes, with GC, index, archive \
                and a reader; with phases of scans, searches, a hold and stalls" },
    Benchmark { name: "watcher", run: watcher::run, baseline: None,
        about: "the memory of the accident detector, while --num tables each get five large \
                deletes and updates of rows of --value-size bytes" },
    Benchmark { name: "capture", run: capture::run, baseline: None,
        about: "a pump captures --num transactions of 10 updates from a local change feed; so does \
                a client that only receives them" },
    Benchmark { name: "capture-large", run: capture::large, baseline: None,
        about: "a pump captures one transaction with ten times --num rows of --value-size bytes; \
                shows its memory" },
    Benchmark { name: "capture-shared", run: capture_shared::run, baseline: None,
        about: "four pumps each capture a quarter of the tables, and one captures all; compares \
                their CPU, and their read throughput" },
    Benchmark { name: "capture-cost", run: capture_cost::run, baseline: None,
        about: "the CPU that the real TiKV in $BINLOG_CLUSTER needs for --num transactions of 10 \
                updates, with and without a capture" },
    Benchmark { name: "lag", run: lag::binlogs, baseline: None,
        about: "the time from COMMIT in the real cluster in $BINLOG_CLUSTER to the row in MariaDB, \
                with one pump and three; each for five times --duration or 50 s" },
    Benchmark { name: "lag-capture", run: lag::capture, baseline: None,
        about: "like lag, with a pump that captures, and TiKV's cdc.min-ts-interval at 1 s and at \
                100 ms; a bare subscriber shows TiKV's share" },
    Benchmark { name: "catch-up", run: lag::catch_up, baseline: None,
        about: "that cluster changes --num rows twice; our drainer and reparo, and those of \
                --original, each apply this backlog to MariaDB" },
    Benchmark { name: "catch-up-ticdc", run: lag::catch_up_ticdc, baseline: None,
        about: "that cluster changes a table of --num rows, in one transaction, in bulk and with \
                sysbench; a pump and a drainer, and --ticdc, each apply these backlogs to MySQL" },
    Benchmark { name: "lag-ticdc", run: lag::lag_ticdc, baseline: None,
        about: "like lag-capture, into MySQL, compared with --ticdc" },
    Benchmark { name: "lag-far", run: lag::far, baseline: None,
        about: "like lag, with a drainer that has -c 1, at each --round-trip" },
    Benchmark { name: "tpcc", run: lag::tpcc, baseline: None,
        about: "drainers catch up with --num transactions of TPC-C for --duration or 20 s, at each \
                --round-trip; a reader checks TPC-C's rules" },
    Benchmark { name: "far", run: far::run, baseline: None,
        about: "an initial load, a consistency check, a restore and an undo of --num rows of that \
                cluster, at each --round-trip" },
    Benchmark { name: "decode", run: decode::run, baseline: None,
        about: "decode the rows of --num transactions of 30 rows, on one thread, in memory" },
    Benchmark { name: "decode-parallel", run: decode::in_parallel, baseline: Some("decode"),
        about: "like decode, on several cores, as a reader does when it is behind" },
    Benchmark { name: "drain-mysql", run: drain::mysql, baseline: None,
        about: "a drainer replicates --num rows, or --fixture, into a private MariaDB; then a raw \
                loader inserts the same rows" },
    Benchmark { name: "drain-sqlite", run: drain::sqlite, baseline: None,
        about: "like drain-mysql, into an SQLite file" },
    Benchmark { name: "drain-file", run: drain::file, baseline: None,
        about: "like drain-mysql, into binlog files; the raw loader writes and syncs as many \
                bytes" },
    Benchmark { name: "drain-kafka", run: drain::kafka, baseline: None,
        about: "like drain-mysql, to a private Kafka; the raw loader is a bare producer of the \
                same messages" },
    Benchmark { name: "restore-mysql", run: drain::restore, baseline: None,
        about: "like drain-mysql, but reparo restores the rows" },
    Benchmark { name: "restore-net", run: drain::restore_net, baseline: None,
        about: "reparo restores --num updates of a hundredth as many rows, by net changes and by \
                -replay; compares the results" },
    Benchmark { name: "restore-net-inserts", run: drain::restore_net_inserts, baseline: None,
        about: "like restore-net, but the range inserts --num rows" },
    Benchmark { name: "undo", run: drain::undo, baseline: None,
        about: "reparo reverts an UPDATE of --num rows by column, beside a writer; then a raw \
                loader writes the same rows" },
    Benchmark { name: "undo-column", run: growth::dropped_column, baseline: None,
        about: "reparo reverts DROP COLUMN in the real cluster in $BINLOG_CLUSTER; with a tenth \
                of --num rows, then with all" },
    Benchmark { name: "rescue", run: rescue::run, baseline: None,
        about: "a loop deletes --num rows in that cluster, and rescue brings them back: a tenth, \
                all, and all with -where; beside undo -batch, or --baseline-reparo" },
    Benchmark { name: "saving", run: saving::run, baseline: None,
        about: "a pump saves a dropped table of --num rows in that cluster: at full speed, and at \
                the default rate beside a writer" },
    Benchmark { name: "incidents", run: incidents::run, baseline: None,
        about: "reparo finds a loop in a day of --num transactions; shows how much it reads" },
    Benchmark { name: "click", run: drain::click, baseline: None,
        about: "reparo finds one click among --num transactions by a text, and plans its rescue; \
                beside a bare scan, and their decoding" },
    Benchmark { name: "mysql-binlog", run: drain::mysql_binlog, baseline: None,
        about: "a drainer writes --num rows as MySQL's binlog and as our files; then it and a \
                MySQL serve them to mysqlbinlog and to a replica" },
    Benchmark { name: "keyless", run: growth::keyless, baseline: None,
        about: "one batch updates a tenth of a keyless table in MariaDB and SQLite; with a tenth \
                of --num rows, then with all" },
    Benchmark { name: "tables", run: growth::tables, baseline: None,
        about: "pumps, a drainer and reparo look work in a cluster with a tenth of --num tables, \
                then with all" },
    Benchmark { name: "regions", run: growth::regions, baseline: None,
        about: "a pump captures from a tenth of --num idle regions, then from all, each for \
                --duration or 10 s" },
    Benchmark { name: "tenants", run: growth::tenants, baseline: None,
        about: "a pump in capture mode and a drainer replicate a tenth of --num tables, then all, \
                each in its own region: writes, DDLs, idling, lag and a restart" },
    Benchmark { name: "copy", run: upkeep::copy, baseline: None,
        about: "a drainer copies --num rows from the real cluster in $BINLOG_CLUSTER; then \
                Dumpling and a parallel load do" },
    Benchmark { name: "compare", run: upkeep::compare, baseline: None,
        about: "a drainer compares --num rows of that cluster with their replica; then a plain \
                SELECT reads both" },
    Benchmark { name: "repair", run: repair::integer_key, baseline: None,
        about: "a drainer copies and compares --num rows of that cluster under writes, repairs ten, \
                is killed, and swaps a table beside a reader" },
    Benchmark { name: "repair-text", run: repair::text_key, baseline: None,
        about: "the same with a composite text key, in a table with partitions" },
    Benchmark { name: "repair-tables", run: repair::many_tables, baseline: None,
        about: "a drainer repairs --num tables of one row, and then copies them again" },
];

/// The benchmarks with these names, in this order.
pub(crate) fn select(names: &[String]) -> anyhow::Result<Vec<&'static Benchmark>> {
    let find = |name: &String| {
        let found = BENCHMARKS.iter().find(|benchmark| benchmark.name == name);
        found.with_context(|| format!("unknown benchmark {name}; binlog-bench --help lists all"))
    };
    names.iter().map(find).collect()
}

/// The list of benchmarks for `--help`.
pub(crate) fn help() -> String {
    let mut text = "Benchmarks:".to_owned();
    for Benchmark { name, about, .. } in BENCHMARKS {
        // Writing to a string cannot fail.
        let _ = write!(text, "\n  {name:<19} {about}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn select_keeps_the_order_and_refuses_unknown_names() {
        let selected = select(&["gc".to_owned(), "fillsync".to_owned()]).unwrap();
        assert_eq!(
            selected.iter().map(|benchmark| benchmark.name).collect::<Vec<_>>(),
            ["gc", "fillsync"]
        );
        assert!(select(&["nonsense".to_owned()]).unwrap_err().to_string().contains("nonsense"));
    }

    #[test]
    fn baselines_are_benchmarks() {
        for baseline in BENCHMARKS.iter().filter_map(|benchmark| benchmark.baseline) {
            assert!(select(&[baseline.to_owned()]).is_ok(), "{baseline}");
        }
    }
}
