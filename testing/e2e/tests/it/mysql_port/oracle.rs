//! What real clients send gets the answers of a real MySQL.

use anyhow::Result;
use binlog_e2e::sql_oracle;

use super::setup::Port;

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn recorded_statements_get_the_answers_of_mysql() -> Result<()> {
    let port = Port::start(&sql_oracle::schema()?, &[])?;
    sql_oracle::judge(port.server.port)
}
