//! The public items of `binlog_render`, with their variants, fields, and methods without type parameters.

fn main() {
    use binlog_render::Format as _;
    use binlog_render::Format::{Csv as _, Json as _, Print as _, Text as _};
    let _ = binlog_render::Format::header;
    let _ = binlog_render::Format::write;
    use binlog_render::csv_field as _;
    use binlog_render::hex as _;
    use binlog_render::images as _;
    use binlog_render::shown as _;
    use binlog_render::write_spreadsheet_csv as _;
}
