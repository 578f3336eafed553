//! The fuzz targets for the files of full backups.

#[path = "../../../../fuzz/drive.rs"]
mod drive;

use std::fs;
use std::io::Write as _;
use std::sync::Arc;

use prost::encoding::{bytes, uint64};

use crate::backup::{Backup, BackupFiles, BatchReader};

const CREATE: &str =
    "/*!40101 SET NAMES binary*/;\nCREATE TABLE `t` (`a` INT, `b` TEXT DEFAULT ';');\n";
const ROWS: &str = "/*!40103 SET TIME_ZONE='+00:00' */;\n-- x\nINSERT INTO `t` (`a`,`b`) VALUES\n\
    (1,'x\\'y'),\n(NULL,CONVERT(\"{}\" USING utf8mb4));\n";

/// Reads the bytes as each file that has no rows.
fn metadata(data: &[u8]) {
    for name in ["metadata", "backupmeta"] {
        drive::with_file(name, data, |dir| drop(Backup::read(dir)));
    }
    for name in ["checksums.json", "d-schema-create.sql", "d.t-schema.sql"] {
        drive::with_file(name, data, |dir| drop(BackupFiles::read(dir)));
    }
    let _ = crate::backup::file_name::parse(&String::from_utf8_lossy(data));
}

#[test]
fn no_metadata_makes_a_reader_panic() {
    let mut table = Vec::new();
    let mut br = Vec::new();
    bytes::encode(1, &br#"{"db_name":{"O":"d"}}"#.to_vec(), &mut table);
    bytes::encode(2, &br#"{"name":{"O":"t"}}"#.to_vec(), &mut table);
    uint64::encode(6, &470_641_326_871_281_705, &mut br);
    bytes::encode(7, &table, &mut br);
    let texts = [
        "Started dump at: 2024-01-02 03:04:05\nSHOW MASTER STATUS:\n\tLog: tidb-binlog\n\tPos: \
         470641326871281705\n\nFinished dump at: 2024-01-02 03:04:06\n",
        r#"{"definitions":[],"tables":[{"db":"d","table":"t","rows":1,"files":[{"name":"d.t.0.sql","bytes":9,"sha256":"00"}]}]}"#,
        "d%2E.t.000000001.sql.gz",
        CREATE,
    ];
    let seeds: Vec<_> = texts.iter().map(|text| text.as_bytes().to_vec()).chain([br]).collect();
    drive::drive(&[("backup_metadata", metadata)], &seeds);
}

/// Reads the bytes as SQL and as CSV.
fn rows(data: &[u8]) {
    drive::with_file("d.t.0.sql", data, |dir| {
        fs::write(dir.join("d.t.1.csv"), data).unwrap();
        fs::write(dir.join("d.t-schema.sql"), CREATE).unwrap();
        let table = BackupFiles::read(dir).unwrap().tables.remove(0);
        for file in &table.files {
            let columns = vec!["a".to_owned(), "b".to_owned()];
            let form = crate::backup::DumpForm::default()
                .complete([file], &Arc::default())
                .unwrap_or_default();
            let mut reader =
                BatchReader::open(&table, file, columns, form, Arc::default()).unwrap();
            while let Ok(Some(_)) = reader.next_batch() {}
        }
    });
}

#[test]
fn no_rows_make_a_reader_panic() {
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(ROWS.as_bytes()).unwrap();
    let zstd = zstd::bulk::compress(ROWS.as_bytes(), 3).unwrap();
    let csv = "\"a\",\"b\"\r\n1,\"x\"\"\\n\"\n\\N,y\n";
    let seeds = [ROWS.into(), csv.into(), gzip.finish().unwrap(), zstd];
    drive::drive(&[("backup_rows", rows)], &seeds);
}
