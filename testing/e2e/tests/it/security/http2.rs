//! Writes the frames of HTTP/2 by hand, because no client library would break the rules.

pub(super) const DATA: u8 = 0;
pub(super) const HEADERS: u8 = 1;
pub(super) const RESET: u8 = 3;
pub(super) const SETTINGS: u8 = 4;
pub(super) const PING: u8 = 6;
pub(super) const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

pub(super) fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes(), payload]
        .concat()
}

/// All bytes of a connection with these frames.
pub(super) fn connection(frames: impl IntoIterator<Item = Vec<u8>>) -> Vec<u8> {
    let start = [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(), frame(SETTINGS, 0, 0, &[])];
    start.into_iter().chain(frames).collect::<Vec<_>>().concat()
}

/// A header of less than 127 bytes, without compression.
pub(super) fn header(name: &str, value: &str) -> Vec<u8> {
    [&[0, name.len() as u8], name.as_bytes(), &[value.len() as u8], value.as_bytes()].concat()
}

/// Begins a call of gRPC.
pub(super) fn begin_call(stream: u32, path: &str, encoding: &str) -> Vec<u8> {
    let headers = [
        header(":method", "POST"),
        header(":scheme", "http"),
        header(":path", path),
        header("content-type", "application/grpc"),
        header("grpc-encoding", encoding),
    ];
    frame(HEADERS, END_HEADERS, stream, &headers.concat())
}

/// A whole call of gRPC. The prefix of its message announces `length` bytes.
pub(super) fn call(
    stream: u32,
    path: &str,
    encoding: &str,
    length: usize,
    message: &[u8],
) -> Vec<u8> {
    let body =
        [&[u8::from(encoding == "gzip")][..], &(length as u32).to_be_bytes(), message].concat();
    let data: Vec<_> = body.chunks(16 << 10).map(|piece| frame(DATA, 0, stream, piece)).collect();
    [begin_call(stream, path, encoding), data.concat(), frame(DATA, END_STREAM, stream, &[])]
        .concat()
}
