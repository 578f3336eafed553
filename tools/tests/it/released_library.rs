//! The examples and the public items of the released library. This module has no test: it must
//! compile.

#![allow(
    warnings,
    clippy::all,
    reason = "frozen code never changes, whatever later compilers think of it"
)]

#[rustfmt::skip]
#[path = "../../../testdata/released/75773d9e/library/doc_catalog.rs"]
mod doc_catalog;
#[rustfmt::skip]
#[path = "../../../testdata/released/75773d9e/library/doc_range.rs"]
mod doc_range;
#[rustfmt::skip]
#[path = "../../../testdata/released/75773d9e/library/doc_render.rs"]
mod doc_render;
#[rustfmt::skip]
#[path = "../../../testdata/released/75773d9e/library/doc_storage.rs"]
mod doc_storage;
#[rustfmt::skip]
#[path = "../../../testdata/released/75773d9e/library/example_print_binlogs.rs"]
mod example_print_binlogs;
#[rustfmt::skip]
#[path = "../../../testdata/released/75773d9e/library/example_store.rs"]
mod example_store;
#[rustfmt::skip]
#[path = "../../../testdata/released/75773d9e/library/items_catalog.rs"]
mod items_catalog;
#[rustfmt::skip]
#[path = "../../../testdata/released/75773d9e/library/items_proto.rs"]
mod items_proto;
#[rustfmt::skip]
#[path = "../../../testdata/released/75773d9e/library/items_range.rs"]
mod items_range;
#[rustfmt::skip]
#[path = "../../../testdata/released/75773d9e/library/items_render.rs"]
mod items_render;
#[rustfmt::skip]
#[path = "../../../testdata/released/75773d9e/library/items_reparo.rs"]
mod items_reparo;
#[rustfmt::skip]
#[path = "../../../testdata/released/75773d9e/library/items_storage.rs"]
mod items_storage;
#[rustfmt::skip]
#[path = "../../../testdata/released/75773d9e/library/items_types.rs"]
mod items_types;
#[rustfmt::skip]
#[path = "../../../testdata/released/0.2.0/library/items_catalog.rs"]
mod items_catalog_0_2_0;
#[rustfmt::skip]
#[path = "../../../testdata/released/0.2.0/library/items_proto.rs"]
mod items_proto_0_2_0;
#[rustfmt::skip]
#[path = "../../../testdata/released/0.2.0/library/items_range.rs"]
mod items_range_0_2_0;
#[rustfmt::skip]
#[path = "../../../testdata/released/0.2.0/library/items_render.rs"]
mod items_render_0_2_0;
#[rustfmt::skip]
#[path = "../../../testdata/released/0.2.0/library/items_reparo.rs"]
mod items_reparo_0_2_0;
#[rustfmt::skip]
#[path = "../../../testdata/released/0.2.0/library/items_storage.rs"]
mod items_storage_0_2_0;
#[rustfmt::skip]
#[path = "../../../testdata/released/0.2.0/library/items_types.rs"]
mod items_types_0_2_0;
#[rustfmt::skip]
#[path = "../../../testdata/released/0.3.0/library/added_items.rs"]
mod added_items_0_3_0;
#[rustfmt::skip]
#[path = "../../../testdata/released/0.5.0/library/added_items.rs"]
mod added_items_0_5_0;
