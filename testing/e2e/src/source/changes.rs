//! Random row changes.

use binlog_catalog::encode::{Mutation, delete_row, insert_row, update_row};
use binlog_catalog::{Index, Row, Table};
use rand::RngExt as _;
use rand::rngs::SmallRng;

use super::tables::LiveTable;
use super::values;

/// Makes a random change in `live`, and appends it to `out`. Sometimes there is nothing to change.
pub(super) fn change(
    live: &mut LiveTable,
    rng: &mut SmallRng,
    out: &mut Vec<Mutation>,
) -> anyhow::Result<()> {
    match rng.random_range(0..100) {
        0..40 => insert(live, rng, out),
        40..70 => update(live, rng, out),
        70..80 => swap_values(live, rng, out),
        80..92 => delete(live, rng, out),
        92..95 => insert_copies(live, rng, out),
        95..98 => insert_many(live, rng, out),
        _ => change_many(live, rng, out),
    }
}

fn insert(live: &mut LiveTable, rng: &mut SmallRng, out: &mut Vec<Mutation>) -> anyhow::Result<()> {
    // Sometimes reuse an old key.
    let handle = match live.next_handle {
        1.. if live.table.pk_is_handle && rng.random_bool(0.3) => {
            rng.random_range(1..=live.next_handle)
        }
        last => last + 1,
    };
    let row = values::random_row(rng, &live.table, handle);
    if live.rows.contains_key(&handle) || !live.fits(handle, &row) {
        return Ok(());
    }
    live.next_handle = live.next_handle.max(handle);
    out.push(insert_row(&live.table, handle, &row)?);
    live.put(handle, row);
    Ok(())
}

fn some_handle(live: &LiveTable, rng: &mut SmallRng) -> Option<i64> {
    let at = rng.random_range(0..live.rows.len().max(1));
    live.rows.keys().nth(at).copied()
}

/// Changes some values of a row, but never its integer key.
fn changed_row(live: &LiveTable, rng: &mut SmallRng, handle: i64, row: &Row) -> Row {
    let fresh = values::random_row(rng, &live.table, handle);
    row.iter()
        .zip(fresh)
        .map(|(old, new)| if rng.random_bool(0.4) { new } else { old.clone() })
        .collect()
}

fn update(live: &mut LiveTable, rng: &mut SmallRng, out: &mut Vec<Mutation>) -> anyhow::Result<()> {
    let Some(handle) = some_handle(live, rng) else { return Ok(()) };
    // Sometimes change the same row twice in a transaction.
    for _ in 0..rng.random_range(1..3) {
        let Some(before) = live.rows.get(&handle).cloned() else { return Ok(()) };
        let after = changed_row(live, rng, handle, &before);
        if after != before && live.fits(handle, &after) {
            out.push(update_row(&live.table, handle, &before, &after)?);
            live.put(handle, after);
        }
    }
    Ok(())
}

/// Whether the column is the integer key.
fn is_handle(table: &Table, at: usize) -> bool {
    let column = table.columns.get(at);
    table.pk_is_handle && column.is_some_and(|c| c.ty.flag & binlog_catalog::flag::PRI_KEY != 0)
}

/// Exchanges the values of two rows, including those in unique keys. Only the integer keys stay.
fn swap_values(
    live: &mut LiveTable,
    rng: &mut SmallRng,
    out: &mut Vec<Mutation>,
) -> anyhow::Result<()> {
    let (Some(one), Some(two)) = (some_handle(live, rng), some_handle(live, rng)) else {
        return Ok(());
    };
    let (Some(first), Some(second)) = (live.rows.get(&one).cloned(), live.rows.get(&two).cloned())
    else {
        return Ok(());
    };
    let key = |at: usize| is_handle(&live.table, at);
    let exchanged = |own: &Row, other: &Row| -> Row {
        own.iter()
            .zip(other)
            .enumerate()
            .map(|(at, (a, b))| if key(at) { a.clone() } else { b.clone() })
            .collect()
    };
    let to_first = exchanged(&first, &second);
    let to_second = exchanged(&second, &first);
    if one == two || to_first == first {
        return Ok(());
    }
    // Unique values must never be equal, so one row gets other values in between.
    let interim = values::random_row(rng, &live.table, one);
    if !live.fits(one, &interim) || live.conflict(&interim, &to_second) {
        return Ok(());
    }
    for (handle, before, after) in
        [(one, &first, &interim), (two, &second, &to_second), (one, &interim, &to_first)]
    {
        out.push(update_row(&live.table, handle, before, after)?);
        live.put(handle, after.clone());
    }
    Ok(())
}

fn delete(live: &mut LiveTable, rng: &mut SmallRng, out: &mut Vec<Mutation>) -> anyhow::Result<()> {
    let Some(handle) = some_handle(live, rng) else { return Ok(()) };
    if let Some(row) = live.take(handle) {
        out.push(delete_row(&live.table, handle, &row)?);
    }
    Ok(())
}

/// Inserts copies of a row, if no unique key forbids it.
fn insert_copies(
    live: &mut LiveTable,
    rng: &mut SmallRng,
    out: &mut Vec<Mutation>,
) -> anyhow::Result<()> {
    let template = some_handle(live, rng).and_then(|handle| live.rows.get(&handle).cloned());
    let Some(row) = template else { return Ok(()) };
    for _ in 0..rng.random_range(2..6) {
        let handle = live.next_handle + 1;
        if live.table.pk_is_handle || !live.fits(handle, &row) {
            return Ok(());
        }
        live.next_handle = handle;
        out.push(insert_row(&live.table, handle, &row)?);
        live.put(handle, row.clone());
    }
    Ok(())
}

/// Inserts and updates rows, so that they are equal to another row in the columns of `index`.
pub(super) fn repeat_values(
    live: &mut LiveTable,
    rng: &mut SmallRng,
    index: &Index,
    out: &mut Vec<Mutation>,
) -> anyhow::Result<()> {
    for _ in 0..rng.random_range(1..5) {
        let template = some_handle(live, rng).and_then(|handle| live.rows.get(&handle).cloned());
        let Some(template) = template else { return Ok(()) };
        let table = live.table.clone();
        let like = |mut row: Row| {
            for part in index.columns.iter().filter(|part| !is_handle(&table, part.offset)) {
                if let (Some(slot), Some(value)) =
                    (row.get_mut(part.offset), template.get(part.offset))
                {
                    slot.clone_from(value);
                }
            }
            row
        };
        let handle = live.next_handle + 1;
        let row = like(values::random_row(rng, &live.table, handle));
        if live.fits(handle, &row) {
            live.next_handle = handle;
            out.push(insert_row(&live.table, handle, &row)?);
            live.put(handle, row);
        }
        let Some(handle) = some_handle(live, rng) else { return Ok(()) };
        let Some(before) = live.rows.get(&handle).cloned() else { return Ok(()) };
        let after = like(before.clone());
        if after != before && live.fits(handle, &after) {
            out.push(update_row(&live.table, handle, &before, &after)?);
            live.put(handle, after);
        }
    }
    Ok(())
}

fn insert_many(
    live: &mut LiveTable,
    rng: &mut SmallRng,
    out: &mut Vec<Mutation>,
) -> anyhow::Result<()> {
    for _ in 0..rng.random_range(20..200) {
        insert(live, rng, out)?;
    }
    Ok(())
}

/// Deletes or updates all rows, or every second one.
fn change_many(
    live: &mut LiveTable,
    rng: &mut SmallRng,
    out: &mut Vec<Mutation>,
) -> anyhow::Result<()> {
    let deleting = rng.random_bool(0.5);
    let step = rng.random_range(1..3);
    let handles: Vec<i64> = live.rows.keys().copied().step_by(step).collect();
    for handle in handles {
        let Some(before) = live.rows.get(&handle).cloned() else { continue };
        if deleting {
            live.take(handle);
            out.push(delete_row(&live.table, handle, &before)?);
            continue;
        }
        let after = changed_row(live, rng, handle, &before);
        if after != before && live.fits(handle, &after) {
            out.push(update_row(&live.table, handle, &before, &after)?);
            live.put(handle, after);
        }
    }
    Ok(())
}
