//! The same routes on actix-web and PostgreSQL, as further processes of `raft-bench`.

use std::io;

use actix_web::error::ErrorServiceUnavailable;
use actix_web::web::{Data, Path};
use actix_web::{App, HttpServer, Result, get, post};
use clap::Parser;
use deadpool_postgres::{Manager, Pool};
use tokio_postgres::NoTls;
use tokio_postgres::types::{FromSqlOwned, ToSql};

use super::database::connection_to;

/// The first argument of such a process.
pub(super) const COMMAND: &str = "postgres-web-server";

// The connections of one server. These were the fastest of six settings.
const WRITE_CONNECTIONS: usize = 64;
const READ_CONNECTIONS: usize = 32;
/// More connections would only fight for the lock of the row.
const HOT_ROW_CONNECTIONS: usize = 2;

const BOOK: &str = "INSERT INTO seats VALUES ($1, $2) ON CONFLICT DO NOTHING RETURNING guest";
const GUEST: &str = "SELECT guest FROM seats WHERE seat = $1";
const VISIT: &str = "UPDATE visits SET count = count + 1 WHERE id = 1 RETURNING count";

#[derive(Parser)]
pub(super) struct Options {
    #[arg(long)]
    http: String,
    /// The port of the primary. A read of a standby could miss an acknowledged write.
    #[arg(long)]
    primary: u16,
    /// Has no effect.
    #[arg(long)]
    data_dir: Option<std::path::PathBuf>,
}

struct Pools {
    writes: Pool,
    reads: Pool,
    hot_row: Pool,
}

/// Runs one prepared statement as a transaction of its own, in one round trip.
async fn query<T: FromSqlOwned>(pool: &Pool, sql: &str, values: &[&(dyn ToSql + Sync)]) -> Result<Option<T>> {
    let client = pool.get().await.map_err(ErrorServiceUnavailable)?;
    let statement = client.prepare_cached(sql).await.map_err(ErrorServiceUnavailable)?;
    let row = client.query_opt(&statement, values).await.map_err(ErrorServiceUnavailable)?;
    Ok(row.map(|row| row.get(0)))
}

#[post("/seats/{seat}")]
async fn book(pools: Data<Pools>, seat: Path<i32>, guest: String) -> Result<Option<String>> {
    match query(&pools.writes, BOOK, &[&*seat, &guest]).await? {
        None => query(&pools.reads, GUEST, &[&*seat]).await,
        booked => Ok(booked),
    }
}

#[get("/seats/{seat}")]
async fn show(pools: Data<Pools>, seat: Path<i32>) -> Result<Option<String>> {
    query(&pools.reads, GUEST, &[&*seat]).await
}

#[post("/visits")]
async fn visit(pools: Data<Pools>) -> Result<Option<String>> {
    Ok(query::<i64>(&pools.hot_row, VISIT, &[]).await?.map(|count| count.to_string()))
}

/// Serves on one thread, as a node does. The connections run on that thread too, so no request wakes another one.
pub(super) fn run(Options { http, primary, .. }: Options) -> io::Result<()> {
    let pool = move |connections| {
        let pool = Pool::builder(Manager::new(connection_to(primary), NoTls)).max_size(connections);
        pool.build().expect("a pool without timeouts needs no runtime")
    };
    let app = move || {
        let pools = Pools {
            writes: pool(WRITE_CONNECTIONS),
            reads: pool(READ_CONNECTIONS),
            hot_row: pool(HOT_ROW_CONNECTIONS),
        };
        App::new().app_data(Data::new(pools)).service(show).service(book).service(visit)
    };
    actix::System::new().block_on(async { HttpServer::new(app).workers(1).tcp_nodelay(true).bind(http)?.run().await })
}
