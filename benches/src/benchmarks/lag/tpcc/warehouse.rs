//! The writes of TPC-C for one warehouse, by the clauses 2.4, 2.5 and 2.7 of
//! <https://www.tpc.org/tpc_documents_current_versions/pdf/tpc-c_v5.11.0.pdf>.
//!
//! Two of its transactions and the table of items are only read, so no drainer gets them. The
//! warehouse starts without orders.

use std::collections::VecDeque;

use anyhow::Result;
use bytes::Bytes;
use rand::RngExt as _;

use super::rows::{Rows, Stored};

const DISTRICTS: i64 = 10;
const CUSTOMERS: i64 = 3000;
const ITEMS: i64 = 100_000;
const LOAD_ROWS: i64 = 1000;

pub(super) struct Warehouse {
    rows: Rows,
    row: Stored,
    districts: Vec<District>,
    stock: Vec<Stored>,
    pub(super) orders: u64,
}

struct District {
    id: i64,
    row: Stored,
    customers: Vec<Stored>,
    undelivered: VecDeque<Order>,
}

struct Order {
    row: Stored,
    new_order: Stored,
    lines: Vec<Stored>,
}

impl Warehouse {
    /// Adds the transactions that fill the tables to `load`.
    pub(super) fn new(mut rows: Rows, load: &mut Vec<Bytes>) -> Result<Self> {
        let row = rows.insert("warehouse", &[("w_ytd", 30_000 * DISTRICTS)])?;
        let mut districts = Vec::new();
        for id in 1..=DISTRICTS {
            let row = rows.insert("district", &[("d_id", id), ("d_ytd", 30_000)])?;
            let customers = (1..=CUSTOMERS)
                .map(|customer| rows.insert("customer", &[("c_id", customer), ("c_d_id", id)]))
                .collect::<Result<_>>()?;
            districts.push(District { id, row, customers, undelivered: VecDeque::new() });
            load.push(rows.commit());
        }
        let mut stock = Vec::new();
        for item in 1..=ITEMS {
            let quantity = rows.random.random_range(10..=100);
            stock.push(rows.insert("stock", &[("s_i_id", item), ("s_quantity", quantity)])?);
            if item % LOAD_ROWS == 0 {
                load.push(rows.commit());
            }
        }
        Ok(Warehouse { rows, row, districts, stock, orders: 0 })
    }

    /// Of 100 transactions, 45 are orders, 43 payments, and 4 deliveries.
    pub(super) fn next_transaction(&mut self) -> Result<Bytes> {
        let district = self.rows.random.random_range(0..self.districts.len());
        let customer = non_uniform(&mut self.rows, 1023, CUSTOMERS);
        let can_deliver = self.districts.iter().any(|one| !one.undelivered.is_empty());
        match self.rows.random.random_range(0..92) {
            0..4 if can_deliver => self.delivery()?,
            4..47 => self.payment(district, customer)?,
            _ => self.new_order(district, customer)?,
        }
        Ok(self.rows.commit())
    }

    fn new_order(&mut self, district: usize, customer: i64) -> Result<()> {
        let rows = &mut self.rows;
        let district = &mut self.districts[district];
        let id = rows.number(&district.row, "d_next_o_id")?;
        let count = rows.random.random_range(5..=15);
        rows.update(&mut district.row, &[("d_next_o_id", 1)])?;
        let row = rows.insert(
            "orders",
            &[("o_id", id), ("o_d_id", district.id), ("o_c_id", customer), ("o_ol_cnt", count)],
        )?;
        let new_order = rows.insert("new_order", &[("no_o_id", id), ("no_d_id", district.id)])?;
        let mut lines = Vec::new();
        for number in 1..=count {
            let item = non_uniform(rows, 8191, ITEMS);
            let quantity = rows.random.random_range(1..=10);
            let stock = &mut self.stock[item as usize - 1];
            let refill = if rows.number(stock, "s_quantity")? < quantity + 10 { 91 } else { 0 };
            rows.update(
                stock,
                &[("s_quantity", refill - quantity), ("s_ytd", quantity), ("s_order_cnt", 1)],
            )?;
            let line = [
                ("ol_o_id", id),
                ("ol_d_id", district.id),
                ("ol_number", number),
                ("ol_i_id", item),
                ("ol_quantity", quantity),
                ("ol_amount", quantity * (item % 100 + 1)),
            ];
            lines.push(rows.insert("order_line", &line)?);
        }
        district.undelivered.push_back(Order { row, new_order, lines });
        self.orders += 1;
        Ok(())
    }

    fn payment(&mut self, district: usize, customer: i64) -> Result<()> {
        let rows = &mut self.rows;
        let district = &mut self.districts[district];
        let amount = rows.random.random_range(1..=5000);
        rows.update(&mut self.row, &[("w_ytd", amount)])?;
        rows.update(&mut district.row, &[("d_ytd", amount)])?;
        rows.update(
            &mut district.customers[customer as usize - 1],
            &[("c_balance", -amount), ("c_ytd_payment", amount), ("c_payment_cnt", 1)],
        )?;
        let entry = [
            ("h_c_id", customer),
            ("h_c_d_id", district.id),
            ("h_d_id", district.id),
            ("h_amount", amount),
        ];
        rows.insert("history", &entry).map(drop)
    }

    fn delivery(&mut self) -> Result<()> {
        let rows = &mut self.rows;
        let carrier = rows.random.random_range(1..10);
        for district in &mut self.districts {
            let Some(mut order) = district.undelivered.pop_front() else { continue };
            rows.delete(&order.new_order)?;
            rows.update(&mut order.row, &[("o_carrier_id", carrier)])?;
            let mut total = 0;
            for line in &mut order.lines {
                rows.update(line, &[("ol_delivery_d", 3600)])?;
                total += rows.number(line, "ol_amount")?;
            }
            let customer = &mut district.customers[rows.number(&order.row, "o_c_id")? as usize - 1];
            rows.update(customer, &[("c_balance", total), ("c_delivery_cnt", 1)])?;
        }
        Ok(())
    }
}

/// NURand of clause 2.1.6, from 1 to `count`.
fn non_uniform(rows: &mut Rows, spread: i64, count: i64) -> i64 {
    (rows.random.random_range(0..=spread) | rows.random.random_range(1..=count)) % count + 1
}
