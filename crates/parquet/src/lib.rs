//! Writes row changes as Parquet files.
