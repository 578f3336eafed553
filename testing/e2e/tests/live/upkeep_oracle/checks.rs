//! What must hold whenever the drainer is idle. Each error begins with the kind of its fault.

use anyhow::{Context as _, Result, ensure};

use super::destination::Destination;
use super::drainer::Status;
use super::model::{Fate, NamedRow, OwnObject};
use super::steps::Object;
use super::world::{PATIENCE, World};
use crate::generator::table::Name;

/// Returns the tables that are left to the operator.
pub(super) fn check(world: &mut World<'_>) -> Result<Vec<Name>> {
    let status = world.settle()?;
    nothing_is_destroyed(world)?;
    compare_agrees(world, &status)?;
    let named = tables_are_equal_or_named(world)?;
    nothing_is_destroyed(world)?;
    Ok(named)
}

/// The end of each scenario: the operator helps the named tables, and then all are equal.
pub(super) fn finish(world: &mut World<'_>) -> Result<()> {
    let named = check(world)?;
    for target in &named {
        copy_helps(world, target)?;
    }
    if !named.is_empty() {
        let left = check(world)?;
        ensure!(left.is_empty(), "a copied table is still named: {left:?}");
    }
    world.wait("a hold on GC is left", |world, _| {
        Ok(!world.source.is_held_by(&world.drainer.node_id)?)
    })?;
    Ok(())
}

fn compare_agrees(world: &mut World<'_>, before: &Status) -> Result<()> {
    let mut differences = Vec::new();
    for target in world.selected() {
        let difference = world.difference(&target)?;
        if let Some(difference) = &difference {
            ensure!(
                world.model(&target)?.may_differ(),
                "a table differs without a cause: {difference}"
            );
        }
        differences.push((target, difference));
    }
    world.note("compare");
    let mut command = world.drainer.request("compare", None)?;
    let code = command.wait(PATIENCE).context("compare does not end")?.code();
    let output = command.output();
    let after = world.drainer.status()?;
    for (target, difference) in &mut differences {
        let name = world.source.name(&target.table);
        let says = |verdict: &str| output.contains(&format!("{name}: {verdict}"));
        // A DELETE that finds no row starts a comparison a moment later, which may repair first.
        if says("equal") && after.mended_as_of(&name) > before.mended_as_of(&name) {
            *difference = world.difference(target)?;
        }
        match difference {
            Some(difference) => {
                ensure!(says("differ"), "compare misses a difference: {difference}\n{output}")
            }
            None => ensure!(says("equal"), "compare does not find a table equal: {name}\n{output}"),
        }
        world.count(if difference.is_some() { "found to differ" } else { "found equal" });
    }
    let expected =
        if differences.iter().any(|(_, difference)| difference.is_some()) { 3 } else { 0 };
    ensure!(code == Some(expected), "compare has a wrong exit code: {code:?}\n{output}");
    Ok(())
}

fn tables_are_equal_or_named(world: &mut World<'_>) -> Result<Vec<Name>> {
    let status = world.settle()?;
    let repairs = world.repairs;
    let mut named = Vec::new();
    for target in world.selected() {
        let difference = world.difference(&target)?;
        let is_named = status.doubts(&target);
        let has_advice = status.advises(&world.source.name(&target.table));
        let model = world.model(&target)?;
        if is_named {
            ensure!(model.may_be_named(repairs), "a table is left without a reason: {target}");
            ensure!(has_advice, "a table is named without a command: {target}");
        } else {
            ensure!(difference.is_none(), "a table differs in silence: {difference:?}");
        }
        model.is_compared(!is_named);
        if is_named {
            world.count("named");
            named.push(target);
        }
    }
    Ok(named)
}

fn copy_helps(world: &mut World<'_>, target: &Name) -> Result<()> {
    if world.model(target)?.may_refuse_a_copy() {
        for object in std::mem::take(&mut world.model(target)?.objects) {
            if !world.destination.remove_obstacle(target, &object)? {
                world.model(target)?.objects.push(object);
            }
        }
    }
    world.model(target)?.copy_is_requested();
    let mut command =
        world.drainer.request("copy-table", Some(&world.source.name(&target.table)))?;
    let status = command.wait(PATIENCE).context("copy-table does not end")?;
    ensure!(status.success(), "copy-table does not help: {}", command.output());
    world.model(target)?.is_compared(true);
    Ok(())
}

fn nothing_is_destroyed(world: &mut World<'_>) -> Result<()> {
    let destination = &mut world.destination;
    let saved_tables = destination.saved_tables()?;
    let mut saved = Vec::new();
    for name in &saved_tables {
        saved.extend(destination.marked_rows(name)?);
    }
    let mut fates = Vec::new();
    for (name, table) in &world.tables {
        let mut present = destination.marked_rows(name)?;
        for row in &table.rows {
            let fate = if take(&mut present, &row.values) {
                Fate::Stays
            } else if take(&mut saved, &row.values) {
                Fate::Saved
            } else {
                Fate::Gone
            };
            ensure!(fate <= row.fate, "{}: {name} {}", loss("a row", row.fate), shown(&row.values));
            fates.push(fate);
        }
        for object in &table.objects {
            let fate = fate_of(object, name, &saved_tables, destination)?;
            ensure!(fate <= object.fate, "{}: {name} {object:?}", loss("an object", object.fate));
            fates.push(fate);
        }
    }
    for fate in fates {
        world.count(["seen in place", "seen saved", "seen removed on request"][fate as usize]);
    }
    Ok(())
}

fn fate_of(
    object: &OwnObject,
    table: &Name,
    saved_tables: &[Name],
    destination: &mut Destination,
) -> Result<Fate> {
    if destination.has_object(table, object)? {
        return Ok(Fate::Stays);
    }
    // A saved constraint may have another name, because names are unique in a database.
    let sign = if object.kind == Object::Check { "CHECK" } else { &object.name };
    for name in saved_tables {
        if destination.definition(name)?.contains(sign) {
            return Ok(Fate::Saved);
        }
    }
    Ok(Fate::Gone)
}

/// Removes one of the rows that have all these values.
fn take(rows: &mut Vec<NamedRow>, values: &NamedRow) -> bool {
    let has_values =
        |row: &NamedRow| values.iter().all(|(column, value)| row.get(column) == Some(value));
    rows.iter().position(has_values).map(|position| rows.swap_remove(position)).is_some()
}

fn loss(what: &str, allowed: Fate) -> String {
    let how = if allowed == Fate::Stays { "unasked" } else { "and not saved" };
    format!("{what} of the downstream is removed {how}")
}

fn shown(row: &NamedRow) -> String {
    let texts =
        row.iter().map(|(column, value)| (column, value.as_deref().map(String::from_utf8_lossy)));
    format!("{:?}", texts.collect::<Vec<_>>())
}
