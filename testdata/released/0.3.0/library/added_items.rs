//! The public items that 0.3.0 has besides those of 0.2.0.

fn main() {
    let _ = |v: &binlog_catalog::Remarks| {
        let _ = (&v.tables_with_ttl,);
    };
}
