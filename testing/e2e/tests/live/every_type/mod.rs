//! Each column type goes through each path that reads, guards, compares or writes a value, in a
//! table with a key and in one without. TiDB is the oracle, also for the types inside JSON.

pub(crate) mod types;

use anyhow::{Context as _, Result, ensure};
use binlog_testkit::{DatabaseContents, SqlClient};

use self::types::{Type, types_of};
use crate::site::{Site, Target, drop_databases, expect_contents, reparo};
use crate::undo::{WAYS, Way, mistake, undo};
use crate::upkeep::Replicas;

/// A table of `shop` with the columns `id` and `v`.
struct Table {
    name: String,
    ty: Type,
}

impl Table {
    /// Rows take turns with the three values and NULL.
    fn value(&self, id: usize) -> &str {
        self.ty.1.get(id % 4).unwrap_or(&"NULL")
    }

    fn insert(&self, ids: std::ops::Range<usize>) -> String {
        let rows = Vec::from_iter(ids.map(|id| format!("({id}, {})", self.value(id))));
        format!("INSERT INTO {} VALUES {};", self.name, rows.join(","))
    }

    /// Gives each of the first four rows the value of the next one.
    fn rotate(&self) -> String {
        let name = &self.name;
        let update =
            |id: usize| format!("UPDATE {name} SET v = {} WHERE id = {id};", self.value(id + 1));
        (0..4).map(update).collect()
    }

    /// Updates values and keys, deletes and inserts. Each meets all four values.
    fn change(&self) -> String {
        let name = &self.name;
        format!(
            "{} UPDATE {name} SET id = id + 100 WHERE id BETWEEN 4 AND 7;
             DELETE FROM {name} WHERE id BETWEEN 8 AND 11; {}",
            self.rotate(),
            self.insert(12..16)
        )
    }
}

struct Shop {
    tables: Vec<Table>,
}

/// The rows of all tables, and the types inside their JSON.
struct State {
    rows: DatabaseContents,
    json_types: String,
}

impl Shop {
    fn create(site: &Site) -> Result<Self> {
        let source = site.source.client();
        source.sql("CREATE DATABASE shop")?;
        let mut tables = Vec::new();
        for (number, ty) in types_of(site.programs.version).into_iter().enumerate() {
            for (prefix, key) in [("keyed", "PRIMARY KEY"), ("keyless", "")] {
                let table = Table { name: format!("shop.{prefix}{number}"), ty };
                let create = format!("CREATE TABLE {} (id INT {key}, v {});", table.name, ty.0);
                source.sql(&(create + &table.insert(0..12)))?;
                tables.push(table);
            }
        }
        Ok(Shop { tables })
    }

    fn in_all(&self, statements: impl Fn(&Table) -> String) -> String {
        self.tables.iter().map(statements).collect::<String>().trim_end_matches(';').to_owned()
    }

    fn state(&self, server: SqlClient) -> Result<State> {
        Ok(State { rows: server.dump(&["shop"])?, json_types: self.json_types(server)? })
    }

    /// QUOTE keeps the expressions out of TiKV, which prints JSON in its own way.
    fn json_types(&self, server: SqlClient) -> Result<String> {
        let scalars =
            "IF(JSON_TYPE(v) = 'OBJECT', JSON_EXTRACT(JSON_EXTRACT(v, '$.*'), '$[0]'), v)";
        let type_at = |index| format!("QUOTE(JSON_TYPE(JSON_EXTRACT({scalars}, '$[{index}]')))");
        let types = Vec::from_iter((0..4).map(type_at)).join(", ");
        let query = |Table { name, .. }: &Table| {
            format!("SELECT '{name}', id, QUOTE(v) LIKE '%[-0%', {types} FROM {name} ORDER BY id;")
        };
        let tables = self.tables.iter().filter(|table| table.ty.0 == "JSON");
        server.sql(&tables.map(query).collect::<String>())
    }

    fn expect(&self, site: &Site, server: SqlClient, expected: &State) -> Result<()> {
        expect_contents(&server, &expected.rows)?;
        // MySQL gets TiDB's bytes as strings, and parses each large integer as unsigned.
        let is_mysql = server.port() == site.client(Target::Mysql).port();
        let normal = |line: &str| {
            if is_mysql {
                line.replace("BLOB", "STRING").replace("UNSIGNED ", "")
            } else {
                line.to_owned()
            }
        };
        let found = self.json_types(server)?;
        let pairs = expected.json_types.lines().map(normal).zip(found.lines().map(normal));
        let wrong = Vec::from_iter(pairs.filter(|(expected, found)| expected != found));
        ensure!(wrong.is_empty(), "types inside JSON, as expected and as found: {wrong:#?}");
        Ok(())
    }
}

/// Streaming, `reparo check`, each kind of undo, and the rescue.
pub(crate) fn undos(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let mysql = site.client(Target::Mysql);
    site.start_drainers(&[Target::Mysql], site.source.now()?)?;
    let shop = Shop::create(site)?;
    let statements = shop.in_all(Table::change);
    let before = shop.state(source)?;
    for way in WAYS {
        for flags in [&[][..], &["-leave-conflicts", "-by-column"]] {
            let outcome = undo(site, source, way, &mistake(site, &statements)?, flags)?;
            let undone = shop.expect(site, source, &before);
            undone.with_context(|| format!("{way:?} {flags:?}: {outcome}"))?;
        }
    }

    let [_, start, stop] = &mistake(site, &statements)?[..] else { unreachable!() };
    let live = format!("-live={}", source.url());
    let list = site.reparo("rescue", &[&live, start, stop])?;
    let id = list.split_whitespace().skip_while(|word| *word != "-incident").nth(1);
    let incident = format!("-incident={}", id.with_context(|| format!("no incident:\n{list}"))?);
    site.reparo("rescue", &[&live, &incident, start, stop, "-except=others", "-yes"])?;
    shop.expect(site, source, &before).context("the rescue")?;

    let changes = mistake(site, &statements)?;
    site.expect_replicas()?;
    site.drainers.clear();
    shop.expect(site, mysql, &shop.state(source)?).context("streaming")?;
    for server in [mysql, source] {
        let into = format!("-into={}", server.url());
        site.reparo("check", &[&changes[1], &changes[2], "-table=shop.keyed*", &into])?;
        let stop = changes[2].replace("-stop", "-seen-tso");
        undo(site, server, Way::Parts, &changes, &[&stop])?;
        shop.expect(site, server, &before)?;
    }
    Ok(())
}

/// The initial load, streaming on top of it, comparison and repair.
pub(crate) fn replicas(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let shop = Shop::create(site)?;
    let mut replicas = Replicas::start(site, "")?;
    let expect_equal = |replicas: &Replicas| {
        replicas.expect_equal(site, &[])?;
        let expected = shop.state(source)?;
        Target::ALL.into_iter().try_for_each(|target| {
            shop.expect(site, site.client(target), &expected).context(target.db_type())
        })
    };
    expect_equal(&replicas).context("the initial load")?;
    // TiDB and MySQL skip an UPDATE that changes only the types inside a JSON value.
    let clear = shop.in_all(|table| format!("UPDATE {} SET v = NULL WHERE id = 0;", table.name));
    source.sql(&format!("BEGIN; {clear}; {}; COMMIT", shop.in_all(Table::change)))?;
    expect_equal(&replicas).context("streaming")?;

    // The first row has the second value now. It gets the first one back.
    let damage = shop
        .in_all(|table| format!("UPDATE {} SET v = {} WHERE id = 0;", table.name, table.value(0)));
    for (replica, target) in replicas.all.iter_mut().zip(Target::ALL) {
        site.client(target).sql(&format!("SET sql_mode = ''; {clear}; {damage}"))?;
        let report = replica.ctl("compare", 3)?;
        let is_named = |table: &&Table| {
            let mut lines = report.lines().filter(|line| line.contains("differ"));
            lines.any(|line| line.split([' ', ':']).any(|word| word == table.name))
        };
        let missed = shop.tables.iter().filter(|table| !is_named(table));
        let missed = Vec::from_iter(missed.map(|table| &table.name));
        ensure!(missed.is_empty(), "{target:?}: compare has missed {missed:?}:\n{report}");
        replica.start(&["-repair", "-repairs-per-day=1000"])?;
    }
    expect_equal(&replicas).context("the repair")
}

/// A backup with the changes after it, `reparo check`, and a copy of the past from the live tables.
pub(crate) fn restores(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let start = format!("-start={}", site.source.now()?);
    let shop = Shop::create(site)?;
    let folder = tempfile::tempdir()?;
    let backup = folder.path().join("backup").display().to_string();
    let live = format!("-live={}", source.url());
    reparo(&["backup", &live, "-out", &backup])?;
    let before = (format!("-stop={}", site.source.now()?), shop.state(source)?);
    let stop = mistake(site, &shop.in_all(Table::change))?.remove(2);
    let after = shop.state(source)?;
    for target in Target::ALL {
        let server = site.client(target);
        let into = format!("-into={}", server.url());
        site.reparo("restore", &["-full-backup", &backup, &stop, &into])?;
        shop.expect(site, server, &after).with_context(|| format!("the backup in {target:?}"))?;
        site.reparo("check", &[&start, &stop, &into])?;
        drop_databases(&server)?;
    }
    let mysql = site.client(Target::Mysql);
    site.reparo("restore", &[&live, "-db=shop", &before.0, &format!("-into={}", mysql.url())])?;
    shop.expect(site, mysql, &before.1).context("the copy of the live tables")
}
