//! Walks over all tables and expressions of a tree, including those in subqueries and CTEs.

use super::query::{
    Aggregate, Body, Expr, Item, Join, JoinCondition, Query, Select, TableExpr, TableName, When,
};
use crate::error::SqlResult;

/// Defines a reference to a node. One text serves `&` and `&mut`, so that they cannot differ.
macro_rules! node {
    ($(#[$doc:meta])* $Node:ident, $iter:ident $(, $mut:tt)?) => {
        $(#[$doc])*
        #[derive(Debug)]
        pub enum $Node<'a> {
            Query(&'a $($mut)? Query),
            Body(&'a $($mut)? Body),
            Table(&'a $($mut)? TableExpr),
            Expr(&'a $($mut)? Expr),
        }

        impl<'a> $Node<'a> {
            /// Returns the nodes directly below this one, in the order of the text.
            pub fn children(self) -> Vec<Self> {
                match self {
                    Self::Query(Query { with, body, order_by, limit: _ }) => with
                        .$iter()
                        .map(|cte| Self::Query(&$($mut)? cte.query))
                        .chain([Self::Body(body)])
                        .chain(order_by.$iter().map(|order| Self::Expr(&$($mut)? order.expr)))
                        .collect(),
                    Self::Body(Body::Select(select)) => Self::below_select(select),
                    Self::Body(Body::Union { left, all: _, right }) => {
                        vec![Self::Body(left), Self::Body(right)]
                    }
                    Self::Body(Body::Nested(query))
                    | Self::Table(TableExpr::Derived { query, alias: _ }) => {
                        vec![Self::Query(query)]
                    }
                    Self::Table(TableExpr::Table { .. } | TableExpr::Cte { .. }) => Vec::new(),
                    Self::Table(TableExpr::Join(join)) => {
                        let Join { left, kind: _, right, condition } = &$($mut)? **join;
                        let mut nodes = vec![Self::Table(left), Self::Table(right)];
                        if let JoinCondition::On(expr) = condition {
                            nodes.push(Self::Expr(expr));
                        }
                        nodes
                    }
                    Self::Expr(expr) => Self::below_expr(expr),
                }
            }

            fn below_select(select: &'a $($mut)? Select) -> Vec<Self> {
                let Select { distinct: _, items, from, filter, group_by, having } = select;
                let items = items.$iter().filter_map(|item| match item {
                    Item::Wildcard(_) => None,
                    Item::Expr { expr, .. } => Some(Self::Expr(expr)),
                });
                let clauses = filter.$iter().chain(group_by).chain(having).map(Self::Expr);
                items.chain(from.$iter().map(Self::Table)).chain(clauses).collect()
            }

            fn below_expr(expr: &'a $($mut)? Expr) -> Vec<Self> {
                match expr {
                    Expr::Literal(_) | Expr::Column { .. } | Expr::Variable(_) | Expr::Unit(_) => {
                        Vec::new()
                    }
                    Expr::Unary { op: _, expr }
                    | Expr::Is { expr, value: _ }
                    | Expr::Cast { expr, to: _ }
                    | Expr::Collate { expr, collation: _ } => vec![Self::Expr(expr)],
                    Expr::Binary { left, op: _, right }
                    | Expr::Like { expr: left, pattern: right, escape: _ } => {
                        vec![Self::Expr(left), Self::Expr(right)]
                    }
                    Expr::And(list)
                    | Expr::Or(list)
                    | Expr::Row(list)
                    | Expr::Call { name: _, args: list } => list.$iter().map(Self::Expr).collect(),
                    Expr::Between { expr, low, high } => {
                        vec![Self::Expr(expr), Self::Expr(low), Self::Expr(high)]
                    }
                    Expr::InList { expr, list } => {
                        [Self::Expr(expr)].into_iter().chain(list.$iter().map(Self::Expr)).collect()
                    }
                    Expr::InQuery { expr, query } => vec![Self::Expr(expr), Self::Query(query)],
                    Expr::Subquery(query) | Expr::Exists(query) => vec![Self::Query(query)],
                    Expr::Case { operand, branches, otherwise } => {
                        let mut nodes = Vec::new();
                        nodes.extend(operand.$iter().map(|expr| Self::Expr(expr)));
                        for When { condition, result } in branches {
                            nodes.extend([Self::Expr(condition), Self::Expr(result)]);
                        }
                        nodes.extend(otherwise.$iter().map(|expr| Self::Expr(expr)));
                        nodes
                    }
                    Expr::Aggregate(aggregate) => {
                        let Aggregate { args, order_by, .. } = &$($mut)? **aggregate;
                        let order_by = order_by.$iter().map(|order| &$($mut)? order.expr);
                        args.$iter().chain(order_by).map(Self::Expr).collect()
                    }
                }
            }
        }
    };
}

node! {
    /// A part of a tree.
    #[derive(Clone, Copy)]
    Node, iter
}
node! {
    /// A part of a tree, to change it.
    NodeMut, iter_mut, mut
}

impl<'a> Node<'a> {
    /// Returns this node and all of its descendants, in preorder.
    pub fn descendants(self) -> impl Iterator<Item = Node<'a>> {
        let mut pending = vec![self];
        std::iter::from_fn(move || {
            let node = pending.pop()?;
            pending.extend(node.children().into_iter().rev());
            Some(node)
        })
    }

    /// Returns each use of a real table.
    pub fn tables(self) -> impl Iterator<Item = &'a TableName> {
        self.descendants().filter_map(|node| match node {
            Node::Table(TableExpr::Table { name, .. }) => Some(name),
            _ => None,
        })
    }

    /// Returns all expressions, each before its operands.
    pub fn exprs(self) -> impl Iterator<Item = &'a Expr> {
        self.descendants().filter_map(|node| match node {
            Node::Expr(expr) => Some(expr),
            _ => None,
        })
    }
}

impl NodeMut<'_> {
    /// Calls `change` for all expressions, each before its operands.
    pub fn change_exprs(self, mut change: impl FnMut(&mut Expr) -> SqlResult<()>) -> SqlResult<()> {
        let mut pending = vec![self];
        while let Some(mut node) = pending.pop() {
            if let NodeMut::Expr(expr) = &mut node {
                change(expr)?;
            }
            pending.extend(node.children().into_iter().rev());
        }
        Ok(())
    }
}

impl Query {
    /// See [`Node::tables`].
    pub fn tables(&self) -> impl Iterator<Item = &TableName> {
        Node::Query(self).tables()
    }

    /// See [`Node::exprs`].
    pub fn exprs(&self) -> impl Iterator<Item = &Expr> {
        Node::Query(self).exprs()
    }
}
