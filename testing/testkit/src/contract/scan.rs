//! Checks our own methods `Scan` and `Schema`.

use std::time::Duration;

use binlog_proto::detail_of;
use binlog_proto::store::error_detail::Kind;
use binlog_proto::store::{
    Fragment, ObjectKind, ScanRequest, ScanResponse, SchemaObject, SchemaRequest, StatsRequest,
};
use tokio::time::timeout;
use tonic::Status;

use super::written::Written;
use crate::Client;

const PATIENCE: Duration = Duration::from_secs(30);

/// Reads a scan, and checks each response against the rules in `store.proto`.
#[derive(Debug)]
struct Reader<'a> {
    expected: Vec<&'a Written>,
    /// Number of complete records so far.
    whole: usize,
    /// Payload of the incomplete record so far.
    unfinished: Option<Vec<u8>>,
    next: u32,
    complete: u64,
    ended: bool,
}

impl<'a> Reader<'a> {
    fn new(written: &'a [Written], after: u64, through: u64) -> Self {
        let expected =
            written.iter().filter(|w| w.commit_ts > after && w.commit_ts <= through).collect();
        Reader { expected, whole: 0, unfinished: None, next: 0, complete: after, ended: false }
    }

    fn take(&mut self, response: ScanResponse) {
        assert!(!self.ended, "nothing follows the end");
        for fragment in response.fragments {
            self.take_fragment(&fragment);
        }
        let complete = response.complete_through;
        assert!(
            complete >= self.complete,
            "complete_through fell from {} to {complete}",
            self.complete
        );
        let due = self.expected.iter().filter(|w| w.commit_ts <= complete).count();
        assert!(
            self.whole >= due,
            "complete through {complete}, but a record at or below it was not sent whole"
        );
        if self.unfinished.is_some() {
            let at = self.expected[self.whole].commit_ts;
            assert_eq!(complete, at - 1, "within a record, complete_through is right below it");
        }
        self.complete = complete;
        self.ended = response.end;
    }

    fn take_fragment(&mut self, fragment: &Fragment) {
        assert!(
            fragment.commit_ts > self.complete,
            "a record at or below complete_through came after it"
        );
        let expected = self
            .expected
            .get(self.whole)
            .expect("a record that nobody wrote, or one that came twice");
        let commit_ts = fragment.commit_ts;
        let start_ts = fragment.start_ts;
        assert_eq!(
            (commit_ts, start_ts),
            (expected.commit_ts, expected.start_ts),
            "records come in order"
        );
        assert_eq!(fragment.sequence, self.next, "fragments come in order");
        self.next += 1;
        let unfinished = self.unfinished.get_or_insert_default();
        unfinished.extend_from_slice(&fragment.payload);
        if fragment.last {
            assert!(
                self.unfinished.take().as_ref() == Some(&expected.body),
                "the payload is what was written"
            );
            self.whole += 1;
            self.next = 0;
        }
    }
}

async fn scan(client: &Client, written: &[Written], request: ScanRequest) -> Result<(), Status> {
    let after = request.after;
    let through = request.through;
    let mut stream = client.store.clone().scan(request).await?.into_inner();
    let mut reader = Reader::new(written, after, through);
    while let Some(response) =
        timeout(PATIENCE, stream.message()).await.expect("the scan goes on")?
    {
        reader.take(response);
    }
    assert!(
        reader.ended && reader.complete >= through,
        "a bounded scan reaches its end and says so"
    );
    assert_eq!(reader.whole, reader.expected.len(), "every record of the range came");
    Ok(())
}

/// Like [`scan`], but expects an error with a typed detail, and returns the detail.
async fn refused(client: &Client, request: ScanRequest) -> Kind {
    let status = scan(client, &[], request).await.expect_err("a scan that must be refused");
    detail_of(&status).unwrap_or_else(|| panic!("a refusal without detail: {status:?}"))
}

/// Checks scans over the transactions in `written`. `before` is below their first commit_ts.
pub(super) async fn check(client: &Client, before: u64, written: &[Written]) {
    let last = written.last().expect("something was written").commit_ts;
    let all = ScanRequest {
        cluster_id: client.hello.cluster_id,
        store_uuid: client.hello.store_uuid.clone(),
        after: before,
        through: last,
        wait_millis: 10_000,
        ..ScanRequest::default()
    };
    for max_batch_bytes in [0, 1, 100_000, 3_000_000] {
        scan(client, written, ScanRequest { max_batch_bytes, ..all.clone() })
            .await
            .expect("a scan");
    }
    // Start and end at each record, and directly before it. A reader whose connection broke within
    // a record continues there.
    for transaction in written {
        for after in [transaction.commit_ts - 1, transaction.commit_ts] {
            scan(client, written, ScanRequest { after, ..all.clone() }).await.expect("a scan");
            scan(client, written, ScanRequest { through: after, ..all.clone() })
                .await
                .expect("a scan");
        }
    }
    follow(client, written, ScanRequest { follow: true, through: 0, ..all.clone() }).await;

    let foreign = ScanRequest { cluster_id: client.hello.cluster_id + 1, ..all.clone() };
    assert!(matches!(refused(client, foreign).await, Kind::WrongCluster(_)));
    let another = ScanRequest { store_uuid: vec![0xee; 16].into(), ..all.clone() };
    assert!(matches!(refused(client, another).await, Kind::WrongStore(_)));
    let future = ScanRequest { through: last + (1 << 50), wait_millis: 0, ..all };
    assert!(matches!(refused(client, future).await, Kind::NotYet(_)));
    let stats =
        client.store.clone().stats(StatsRequest { cluster_id: client.hello.cluster_id }).await;
    let stats = stats.expect("Stats").into_inner();
    assert!(
        stats.watermark >= last && stats.max_commit_ts >= last && stats.pending == 0,
        "{stats:?}"
    );
}

async fn follow(client: &Client, written: &[Written], request: ScanRequest) {
    let mut reader = Reader::new(written, request.after, u64::MAX);
    let mut stream = client.store.clone().scan(request).await.expect("a scan").into_inner();
    let last = written.last().map_or(0, |transaction| transaction.commit_ts);
    while reader.complete < last {
        let response =
            timeout(PATIENCE, stream.message()).await.expect("the scan goes on").expect("a scan");
        reader.take(response.expect("a scan that follows has no end"));
        assert!(!reader.ended, "a scan that follows has no end");
    }
}

/// Checks that `Schema` returns objects in the right order, and waits for missing versions.
pub(super) async fn check_schema(client: &mut Client) {
    let cluster_id = client.hello.cluster_id;
    let object = |kind: ObjectKind, id, schema_version| SchemaObject {
        kind: kind as i32,
        id,
        schema_version,
        json: "{}".into(),
        ..SchemaObject::default()
    };
    let missing = SchemaRequest {
        cluster_id,
        after_version: -1,
        need_version: 9,
        ..SchemaRequest::default()
    };
    let status = client.store.schema(missing).await.expect_err("a history that is not there yet");
    assert!(matches!(detail_of(&status), Some(Kind::SchemaNotYet(_))), "{status:?}");
    let objects = vec![
        object(ObjectKind::Job, 30, 9),
        object(ObjectKind::Table, 20, 9),
        object(ObjectKind::EnforcedIndexes, 20, 8),
        object(ObjectKind::Database, 10, 7),
    ];
    client.put_schema(objects, 9).await;
    for (after_version, need_job, expected) in
        [(-1, 0, &[10, 20, 30][..]), (7, 0, &[20, 30]), (9, 0, &[]), (9, 30, &[30])]
    {
        let request = SchemaRequest { after_version, need_job, ..missing };
        let mut stream = client.store.schema(request).await.expect("Schema").into_inner();
        let mut ids = Vec::new();
        let mut steps = 0;
        let mut complete = 0;
        while let Some(response) = stream.message().await.expect("Schema") {
            ids.extend(response.objects.iter().map(|object| object.id));
            steps += response.steps.len();
            complete = response.complete_version;
        }
        assert_eq!(
            (&ids[..], complete),
            (expected, 9),
            "schema objects above {after_version}, in order"
        );
        assert_eq!(steps, usize::from(after_version < 8), "steps come in a field of their own");
    }
}
