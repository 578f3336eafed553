//! The change feed of the fake cluster's stores.

use std::sync::Arc;

use binlog_proto::cdcpb::change_data_request::Request as Kind;
use binlog_proto::cdcpb::change_data_server::ChangeData;
use binlog_proto::cdcpb::{ChangeDataEvent, ChangeDataRequest};
use tokio::sync::mpsc::unbounded_channel;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::state::State;

pub(super) struct FeedService {
    pub(super) state: Arc<State>,
    /// The URL of this server.
    pub(super) own: String,
}

type Events = UnboundedReceiverStream<Result<ChangeDataEvent, Status>>;

impl FeedService {
    fn open(
        &self,
        call: Request<Streaming<ChangeDataRequest>>,
        is_v2: bool,
    ) -> Result<Response<Events>, Status> {
        let unknown = || Status::unimplemented("unknown method");
        let mut guard = self.state.feed.lock();
        let feed = guard.as_mut().filter(|feed| feed.has_v2 || !is_v2).ok_or_else(unknown)?;
        let (store, _) =
            *feed.store_urls.iter().find(|(_, url)| *url == self.own).ok_or_else(unknown)?;
        let (sender, receiver) = unbounded_channel();
        feed.last_client += 1;
        let client = feed.last_client;
        let state = Arc::clone(&self.state);
        let mut requests = call.into_inner();
        feed.streams.insert(client, (store, sender));
        tokio::spawn(async move {
            loop {
                let request = requests.message().await;
                let mut guard = state.feed.lock();
                let Some(feed) = guard.as_mut() else { return };
                match request {
                    Ok(Some(request)) if matches!(request.request, Some(Kind::Deregister(_))) => {
                        assert!(is_v2, "EventFeed cannot end a single subscription");
                        feed.player.unsubscribe(client, store, request.region_id);
                    }
                    Ok(Some(request)) => {
                        assert_eq!(
                            request.header.as_ref().map(|header| header.cluster_id),
                            Some(state.cluster_id.0)
                        );
                        feed.player
                            .subscribe(client, store, &request)
                            .into_iter()
                            .for_each(|message| feed.send(client, message));
                    }
                    Ok(None) | Err(_) => {
                        feed.player.disconnect(client);
                        feed.streams.remove(&client);
                        return;
                    }
                }
            }
        });
        Ok(Response::new(UnboundedReceiverStream::new(receiver)))
    }
}

#[tonic::async_trait]
impl ChangeData for FeedService {
    type EventFeedStream = Events;
    type EventFeedV2Stream = Events;

    async fn event_feed(
        &self,
        call: Request<Streaming<ChangeDataRequest>>,
    ) -> Result<Response<Events>, Status> {
        self.open(call, false)
    }

    async fn event_feed_v2(
        &self,
        call: Request<Streaming<ChangeDataRequest>>,
    ) -> Result<Response<Events>, Status> {
        self.open(call, true)
    }
}
