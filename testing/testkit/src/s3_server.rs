//! A real S3 server in the test's process, whose requests can fail.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use s3s::Body;
use s3s::auth::SimpleAuth;
use s3s::service::{S3Service, S3ServiceBuilder};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::RwLock;

use crate::s3_phantoms::Phantoms;

const BUCKET: &str = "binlog";
const CREDENTIALS: &str = "[default]\naws_access_key_id = test\naws_secret_access_key = \
    test-secret-key\n\
    [wrong]\naws_access_key_id = test\naws_secret_access_key = wrong-secret-key\n";

/// What goes wrong with requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum S3Fault {
    /// Nothing.
    #[default]
    None,
    /// All requests get the status 503.
    Down,
    /// Each request waits this long.
    Slow(Duration),
    /// Every n-th request gets the status 500, and has no effect.
    FailEvery(u64),
    /// Every n-th request has its effect, but the connection breaks before the answer.
    LoseEvery(u64),
    /// Writes are denied.
    ReadOnly,
    /// A write whose condition is false is answered as a success.
    IgnoresConditions,
    /// A write fails if its `If-Match` has quotes, as in Ceph.
    RefusesQuotes,
}

/// The server `s3s-fs` with one bucket, `binlog`. It checks signatures. Dropping it stops it.
pub struct S3Server {
    runtime: Option<Runtime>,
    state: Arc<State>,
    port: u16,
    dir: TempDir,
}

struct State {
    service: S3Service,
    buckets: PathBuf,
    fault: Mutex<S3Fault>,
    fault_hits: AtomicU64,
    requests: AtomicU64,
    part_sizes: Mutex<Vec<usize>>,
    phantoms: Mutex<Option<Phantoms>>,
    /// A write of S3 is atomic. One of `s3s-fs` has several steps, so it must run alone.
    one_writer: RwLock<()>,
}

impl S3Server {
    /// The name of its threads, so that a benchmark can leave their CPU time out.
    pub const THREAD_NAME: &str = "bucket-server";

    /// Starts a server with an empty bucket.
    pub fn start() -> Self {
        Self::try_start().expect("the S3 server starts")
    }

    fn try_start() -> anyhow::Result<Self> {
        let dir = tempfile::tempdir()?;
        std::fs::create_dir_all(dir.path().join("buckets").join(BUCKET))?;
        std::fs::write(dir.path().join("credentials"), CREDENTIALS)?;
        let files = s3s_fs::FileSystem::new(dir.path().join("buckets"))
            .map_err(|error| anyhow::anyhow!("{error:?}"))?;
        let mut builder = S3ServiceBuilder::new(files);
        builder.set_auth(SimpleAuth::from_single("test", "test-secret-key"));
        let (fault, requests, part_sizes, one_writer) = Default::default();
        let state = Arc::new(State {
            service: builder.build(),
            buckets: dir.path().join("buckets"),
            fault,
            fault_hits: AtomicU64::new(0),
            phantoms: Mutex::default(),
            requests,
            part_sizes,
            one_writer,
        });
        let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
        listener.set_nonblocking(true)?;
        let port = listener.local_addr()?.port();
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name(Self::THREAD_NAME)
            .thread_stack_size(16 << 20)
            .enable_all()
            .build()?;
        runtime.spawn(serve(listener, Arc::clone(&state)));
        Ok(S3Server { runtime: Some(runtime), state, port, dir })
    }

    /// The URL of a prefix, with the options for the endpoint and the credentials. The profile
    /// `wrong` has a wrong key.
    pub fn url(&self, prefix: &str) -> String {
        let port = self.port;
        let credentials = self.dir.path().join("credentials");
        format!(
            "s3://{BUCKET}/{prefix}?credentials-file={}&endpoint=http://127.0.0.1:{port}",
            credentials.display()
        )
    }

    /// The directory that has the bucket's objects as files.
    pub fn dir(&self) -> PathBuf {
        self.dir.path().join("buckets").join(BUCKET)
    }

    /// Lets listings without a delimiter show `count` more objects, which cannot be read. `key`
    /// must
    /// ascend with the number.
    pub fn add_phantoms(&self, count: u64, key: impl Fn(u64) -> String + Send + 'static) {
        *self.state.phantoms.lock() = Some(Phantoms { count, key: Box::new(key) });
    }

    /// Sets the fault for all further requests.
    pub fn set_fault(&self, fault: S3Fault) {
        self.state.fault_hits.store(0, Ordering::Relaxed);
        *self.state.fault.lock() = fault;
    }

    /// How many requests a fault has hit since the last [`Self::set_fault`].
    pub fn fault_hits(&self) -> u64 {
        self.state.fault_hits.load(Ordering::Relaxed)
    }

    /// How many requests have arrived.
    pub fn requests(&self) -> u64 {
        self.state.requests.load(Ordering::Relaxed)
    }

    /// The sizes of the parts of uploads, in the order of their arrival.
    pub fn part_sizes(&self) -> Vec<usize> {
        self.state.part_sizes.lock().clone()
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl std::fmt::Debug for S3Server {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("S3Server").field("port", &self.port).finish_non_exhaustive()
    }
}

async fn serve(listener: std::net::TcpListener, state: Arc<State>) {
    let listener = TcpListener::from_std(listener).expect("this runs in a runtime");
    while let Ok((stream, _)) = listener.accept().await {
        let _ = stream.set_nodelay(true);
        let state = Arc::clone(&state);
        // In a task of its own, a request is completed even if its client is killed.
        let service = service_fn(move |request| {
            let answer = tokio::spawn(answer(Arc::clone(&state), request));
            async { answer.await.ok().flatten().ok_or("no answer") }
        });
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    }
}

/// `None` breaks the connection.
async fn answer(state: Arc<State>, request: Request<Incoming>) -> Option<Response<Body>> {
    let number = state.requests.fetch_add(1, Ordering::Relaxed) + 1;
    let is_read = [Method::GET, Method::HEAD].contains(request.method());
    let (head, body) = request.into_parts();
    let body = Body::from(body).store_all_limited(usize::MAX).await.ok()?;
    if head.uri.query().is_some_and(|query| query.contains("partNumber=")) {
        state.part_sizes.lock().push(body.len());
    }
    let fault = *state.fault.lock();
    let count_hit = || state.fault_hits.fetch_add(1, Ordering::Relaxed);
    let refuse = |status: u16, code: &str| {
        count_hit();
        error(status, code)
    };
    match fault {
        S3Fault::Down => return refuse(503, "ServiceUnavailable"),
        S3Fault::FailEvery(n) if number.is_multiple_of(n) => return refuse(500, "InternalError"),
        S3Fault::ReadOnly if !is_read => return refuse(403, "AccessDenied"),
        S3Fault::RefusesQuotes
            if !is_read
                && head
                    .headers
                    .get("if-match")
                    .is_some_and(|tag| tag.as_bytes().starts_with(b"\"")) =>
        {
            return refuse(412, "PreconditionFailed");
        }
        S3Fault::Slow(delay) => {
            count_hit();
            tokio::time::sleep(delay).await;
        }
        _ => {}
    }
    // In S3, a prefix is no object. `s3s-fs` would try to read the directory.
    let path = head.uri.path().trim_matches('/');
    if is_read && path != BUCKET && state.buckets.join(path).is_dir() {
        return error(404, "NoSuchKey");
    }
    let _guard = if is_read {
        Ok(state.one_writer.read().await)
    } else {
        Err(state.one_writer.write().await)
    };
    if is_read
        && let Some(phantoms) = &*state.phantoms.lock()
        && let Some(page) = phantoms.list(&state.buckets.join(BUCKET), &head.uri)
    {
        return Some(Response::new(Body::from(page)));
    }
    let response = state.service.call(Request::from_parts(head, Body::from(body))).await.ok()?;
    if fault == S3Fault::IgnoresConditions && response.status() == 412 {
        count_hit();
        return Response::builder().header("etag", "\"1\"").body(Body::empty()).ok();
    }
    let (head, mut body) = response.into_parts();
    let body = body.store_all_limited(usize::MAX).await.ok()?;
    let is_lost = matches!(fault, S3Fault::LoseEvery(n) if number.is_multiple_of(n));
    if is_lost {
        count_hit();
    }
    (!is_lost).then(|| Response::from_parts(head, Body::from(body)))
}

fn error(status: u16, code: &str) -> Option<Response<Body>> {
    Response::builder()
        .status(status)
        .body(Body::from(format!("<Error><Code>{code}</Code></Error>")))
        .ok()
}
