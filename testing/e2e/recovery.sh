#!/usr/bin/env bash
# Point-in-time recovery, following the example in TiDB's documentation. The database had a full backup, more
# changes, a DELETE by mistake and two DROP DATABASE statements. This script restores it to times before the mistakes.
#
# `./dev recovery` runs it on this machine, with captured traffic. To run it on your own cluster, set the variables
# below.
#
#   recovery.sh [STEP…]     STEP: backup find before_drop before_delete from_files past_the_drops undo; default: all in this order
set -euo pipefail

: "${PD:?the URL of PD, http://HOST:PORT}"
: "${DB_HOST:?the host of the destination server; the script drops the databases below there}"
: "${DB_PORT:?the port of the destination server}"
: "${FILES:?a directory with binlog files of the original drainer}"
: "${BACKUP_TSO:?the TSO of the full backup}"
: "${WORK:=$(mktemp -d)}"
databases=(full_backup_point_recover_1 full_backup_point_recover_2 test234)
table=full_backup_point_recover_1.jan_test_1
# The DELETE ran at 13:57:49.984 in Berlin. The databases were dropped at 13:57:52.535.
before_delete='2026-11-22 13:57:49 Europe/Berlin'
before_drop='2026-11-22T12:57:52Z'

cat >"$WORK/reparo.toml" <<TOML
[dest-db]
host = "$DB_HOST"
port = $DB_PORT
user = "root"
TOML
pumps=(-from-pump -pd-urls "$PD")
files=(-data-dir "$FILES" -archive-timezone UTC)
into=(-dest-type mysql -config "$WORK/reparo.toml")

run() {
  printf '\n$ %s\n' "$*" >&2
  "$@"
}

mysql() {
  mariadb --no-defaults --host="$DB_HOST" --port="$DB_PORT" --protocol=tcp --user=root --default-character-set=utf8mb4 "$@"
}

clear() {
  local database
  for database in "${databases[@]}" tidb_binlog_reparo; do
    mysql -e "DROP DATABASE IF EXISTS $database"
  done
}

# Loads the backup into an empty destination.
full_restore() {
  clear
  mysql <"$WORK/backup.sql"
}

# Makes a full backup as `mysqldump --master-data=2` writes it for TiDB, with the TSO in its first lines. The source
# database no longer exists, so its contents at the TSO are first restored from binlogs.
backup() {
  clear
  run reparo "${pumps[@]}" -stop-tso "$BACKUP_TSO" "${into[@]}"
  {
    echo "-- CHANGE MASTER TO MASTER_LOG_FILE='tidb-binlog', MASTER_LOG_POS=$BACKUP_TSO;"
    mariadb-dump --no-defaults --host="$DB_HOST" --port="$DB_PORT" --protocol=tcp --user=root --skip-tz-utc \
      --databases "${databases[@]}"
  } >"$WORK/backup.sql"
}

# Finds the time of the DELETE, and the deleted rows.
find() {
  run reparo activity "${pumps[@]}" -full-backup "$WORK/backup.sql" -by 1s
  run reparo look "${pumps[@]}" -full-backup "$WORK/backup.sql" -table "$table" -dest-type csv >"$WORK/changes.csv"
  grep -m 3 ',delete,' "$WORK/changes.csv"
}

# Restores to the time before the DROP DATABASE statements, and checks the result.
before_drop() {
  local range=(-full-backup "$WORK/backup.sql" -stop-datetime "$before_drop")
  full_restore
  run reparo plan "${pumps[@]}" "${range[@]}" "${into[@]}"
  run reparo "${pumps[@]}" "${range[@]}" "${into[@]}"
  run reparo prove "${pumps[@]}" "${range[@]}" "${into[@]}"
}

# Restores to the time before the DELETE.
before_delete() {
  local range=(-full-backup "$WORK/backup.sql" -stop-datetime "$before_delete")
  full_restore
  run reparo "${pumps[@]}" "${range[@]}" "${into[@]}"
  run reparo prove "${pumps[@]}" "${range[@]}" "${into[@]}"
}

# Restores to the same time from binlog files, without a pump.
from_files() {
  local range=(-full-backup "$WORK/backup.sql" -stop-datetime "$before_delete")
  full_restore
  run reparo "${files[@]}" "${range[@]}" "${into[@]}"
  run reparo prove "${files[@]}" "${range[@]}" "${into[@]}"
}

# Continues from there to the end of the files. The databases must then be gone.
past_the_drops() {
  run reparo "${files[@]}" -continue "${into[@]}"
  run reparo prove "${files[@]}" -full-backup "$WORK/backup.sql" "${into[@]}"
  run reparo prove "${pumps[@]}" -full-backup "$WORK/backup.sql" "${into[@]}"
}

# Reverts only the DELETE and keeps all other changes. `-seen-tso` says up to which time the destination has the
# changes of the source.
undo() {
  local seen=$(($(date -d "$before_drop" +%s) * 1000 << 18))
  local range=(-start-datetime "$before_delete" -stop-datetime "$before_drop" -seen-tso "$seen" -table "$table")
  before_drop
  run reparo -rollback "${pumps[@]}" "${range[@]}" -where "old.name = 'jan_test_1'" >"$WORK/undo.sql"
  mysql <"$WORK/undo.sql"
}

[ $# -gt 0 ] || set -- backup find before_drop before_delete from_files past_the_drops undo
for step in "$@"; do
  echo "== $step" >&2
  "$step"
done
