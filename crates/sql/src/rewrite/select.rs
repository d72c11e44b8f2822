//! `SELECT` statements, whose result columns can be converted until they are printed.

use std::fmt;

use sqlite3_parser::ast::{CompoundOperator, Expr, Materialized, OneSelect, ResultColumn, Select, With};

use super::from::{Columns, Common, Scope, alias, reference};
use super::{Result, Rewriter, Term, Type, folded, listed, narrow, optional, refuse, verbatim};
use crate::database::quoted;

enum Form {
    /// With the alias that it has.
    Expression(String),
    /// A column of `*`. The first has the text.
    Star(Option<String>),
}

struct Output<'a> {
    name: String,
    /// The expression before it was rewritten.
    written: String,
    term: Term<'a>,
    form: Form,
}

/// A simple `SELECT`, or a row of `VALUES`.
struct Arm<'a> {
    before: String,
    outputs: Vec<Output<'a>>,
    after: String,
}

pub struct Query<'a> {
    arms: Vec<Arm<'a>>,
}

impl fmt::Display for Query<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |output: &Output<'_>| match &output.form {
            Form::Expression(alias) => Some(format!("{}{alias}", output.term.sql)),
            Form::Star(text) => text.clone(),
        };
        self.arms.iter().try_for_each(|arm| {
            write!(
                f,
                "{} {}{}",
                arm.before,
                arm.outputs.iter().filter_map(text).collect::<Vec<_>>().join(", "),
                arm.after
            )
        })
    }
}

impl<'a> Query<'a> {
    pub fn columns(&self) -> Columns<'a> {
        self.arms[0].outputs.iter().map(|output| (output.name.clone(), output.term.clone())).collect()
    }

    /// Converts the terms that the arms have for each column.
    fn convert(mut self, mut convert: impl FnMut(&mut [Term<'a>]) -> Type<'a>) -> Result<Self> {
        for index in 0..self.arms[0].outputs.len() {
            let mut terms: Vec<_> =
                self.arms.iter().filter_map(|arm| Some(arm.outputs.get(index)?.term.clone())).collect();
            let kind = convert(&mut terms);
            for (arm, term) in self.arms.iter_mut().filter(|arm| index < arm.outputs.len()).zip(terms) {
                let output = &mut arm.outputs[index];
                match &mut output.form {
                    _ if term.sql == output.term.sql => {}
                    Form::Star(_) => {
                        return refuse(format!(
                            "{} needs a conversion here: name the columns instead of *",
                            output.name
                        ));
                    }
                    Form::Expression(_) if arm.before.ends_with('(') => {}
                    Form::Expression(alias) => *alias = format!(" AS {}", quoted(&output.name)),
                }
                output.term = Term { kind, unpacked: None, constants: None, ..term };
            }
        }
        Ok(self)
    }

    fn check(&self) -> Result<()> {
        self.arms[0].outputs.iter().try_for_each(|output| output.term.usable().map(drop))
    }

    pub fn native(self) -> Result<Self> {
        self.check()?;
        self.convert(|terms| {
            terms.iter_mut().for_each(|term| *term = term.native());
            Type::Unknown
        })
    }
}

impl<'a> Rewriter<'a, '_> {
    pub(super) fn select(&mut self, select: &Select<'_>) -> Result<Query<'a>> {
        let (outer, is_nested) = (self.commons.len(), std::mem::replace(&mut self.has_begun, true));
        let with = select.with.as_ref().map(|with| self.with(with)).transpose()?.unwrap_or_default();
        let compounds =
            select.body.compounds.iter().flatten().map(|next| (format!(" {}", next.operator), &next.select));
        let parts: Vec<_> = [(with, &select.body.select)].into_iter().chain(compounds).collect();
        let mut arms = Vec::<Arm<'a>>::new();
        self.scopes.push(Scope::default());
        for (before, part) in &parts {
            *self.scope() = Scope::default();
            arms.extend(self.arms(before, part)?);
        }
        let mut after = self.order(select.order_by, |this, value| {
            if parts.len() == 1 {
                this.grouping(value)
            } else {
                Ok(Term::new(position(&arms, value), Type::Unknown))
            }
        })?;
        self.scopes.pop();
        after += &self.clause("LIMIT", select.limit.map(|limit| &limit.expr))?;
        after += &self.clause("OFFSET", select.limit.and_then(|limit| limit.offset.as_ref()))?;
        self.commons.truncate(outer);
        let compares =
            select.body.compounds.iter().flatten().any(|next| next.operator != CompoundOperator::UnionAll);
        for index in (0..arms[0].outputs.len()).filter(|_| compares) {
            let terms = arms.iter().filter_map(|arm| Some(&arm.outputs.get(index)?.term));
            self.question_envelope_keys(&Vec::from_iter(terms));
        }
        let is_mixed = |index: &usize| {
            let terms = arms.iter().filter_map(|arm| Some(&arm.outputs.get(*index)?.term));
            (compares || is_nested && parts.len() > 1) && self.are_mixed(&Vec::from_iter(terms))
        };
        let mixed: Vec<_> = (0..arms[0].outputs.len()).filter(is_mixed).collect();
        arms.last_mut().into_iter().for_each(|last| last.after += &after);
        let mut query = if arms.len() == 1 {
            Query { arms }
        } else {
            Query { arms }.convert(|terms| self.unify_arms(terms, compares))?
        };
        for index in mixed {
            let term = &mut query.arms[0].outputs[index].term;
            term.mixed_column = Some(index + 1);
            if compares || select.order_by.is_some() {
                term.usable()?;
            }
        }
        Ok(query)
    }

    /// A subquery whose rows are values.
    pub(super) fn operand(&mut self, select: &Select<'_>) -> Result<Query<'a>> {
        let query = self.select(select)?;
        query.check()?;
        Ok(query)
    }

    fn with(&mut self, with: &With<'_>) -> Result<String> {
        let first = self.commons.len();
        self.commons.extend(with.ctes.iter().map(|common| Common {
            name: folded(common.tbl_name.0),
            columns: Vec::new(),
            is_defined: false,
            is_untyped: false,
        }));
        let sql = self.definitions(with, first)?;
        // An early use has not known the names of the columns.
        if self.commons[first..].iter().any(|common| common.is_untyped) {
            self.definitions(with, first)
        } else {
            Ok(sql)
        }
    }

    fn definitions(&mut self, with: &With<'_>, first: usize) -> Result<String> {
        let mut definitions = Vec::new();
        for (index, declared) in (first..).zip(with.ctes) {
            let query = self.select(declared.select)?;
            let common = &mut self.commons[index];
            let query = if common.is_untyped { query.native()? } else { query };
            (common.columns, common.is_defined) = (query.columns(), true);
            let names: Vec<_> =
                declared.columns.unwrap_or_default().iter().map(|column| column.col_name.0).collect();
            common.columns.iter_mut().zip(&names).for_each(|((name, _), declared)| *name = folded(declared));
            let names = if names.is_empty() { String::new() } else { format!("({})", names.join(", ")) };
            let hint = match declared.materialized {
                Materialized::Any => "",
                Materialized::Yes => "MATERIALIZED",
                Materialized::No => "NOT MATERIALIZED",
            };
            definitions.push(format!("{}{names} AS {hint} ({query})", declared.tbl_name));
        }
        Ok(format!("WITH {}", definitions.join(", ")))
    }

    /// A term of `GROUP BY` or `ORDER BY`. SQLite has its own rules for a name or a number alone.
    fn grouping(&mut self, value: &Expr<'_>) -> Result<Term<'a>> {
        let term = self.term(value)?;
        Ok(if reference(bare(value)).is_some() { term.named(value.to_string()) } else { term })
    }

    fn arms(&mut self, before: &str, part: &OneSelect<'_>) -> Result<Vec<Arm<'a>>> {
        let (distinctness, columns, from, condition, groups, having, windows) = match part {
            OneSelect::Select {
                distinctness,
                columns,
                from,
                where_clause,
                group_by,
                having,
                window_clause,
            } => (distinctness, columns, from, *where_clause, *group_by, *having, *window_clause),
            OneSelect::Values(rows) => {
                let output = |(term, number)| Output {
                    name: format!("column{number}"),
                    written: String::new(),
                    term,
                    form: Form::Expression(String::new()),
                };
                return rows
                    .iter()
                    .enumerate()
                    .map(|(index, row)| {
                        let before = if index == 0 { format!("{before} VALUES (") } else { ", (".to_owned() };
                        Ok(Arm {
                            before,
                            outputs: self.terms(row)?.into_iter().zip(1..).map(output).collect(),
                            after: ")".to_owned(),
                        })
                    })
                    .collect();
            }
        };
        let tables = from.as_ref().map(|from| self.tables(from)).transpose()?;
        let windows = windows
            .unwrap_or_default()
            .iter()
            .map(|named| Ok(format!("{} AS {}", named.name, self.window(&named.window)?)));
        let windows: Vec<_> = windows.collect::<Result<_>>()?;
        let outputs = self.outputs(columns)?;
        let mut after = String::from(if tables.is_some() { " FROM" } else { "" });
        for (sql, condition) in tables.unwrap_or_default() {
            after += &(sql + &self.clause("ON", condition)?);
        }
        after += &self.clause("WHERE", condition)?;
        if let Some(groups) = groups {
            after += &format!(
                " GROUP BY {}",
                listed(&groups.iter().map(|value| self.grouping(value)).collect::<Result<Vec<_>>>()?)
            );
        }
        after += &self.clause("HAVING", having)?;
        if !windows.is_empty() {
            after += &format!(" WINDOW {}", windows.join(", "));
        }
        let relations = self.scopes.last().map_or(&[][..], |scope| &scope.relations);
        for relation in relations {
            if let Some((read, condition)) = relation.read.zip(condition) {
                let is_unique = relations.iter().filter(|other| other.name == relation.name).count() == 1;
                self.done.reads[read].1 = narrow::areas(condition, &|table| {
                    table.map_or(relations.len() == 1, |table| is_unique && table == relation.name)
                });
            }
        }
        Ok(vec![Arm {
            before: format!("{before} SELECT{}", optional(distinctness.as_ref())),
            outputs,
            after,
        }])
    }

    fn outputs(&mut self, columns: &[ResultColumn<'_>]) -> Result<Vec<Output<'a>>> {
        let (mut outputs, mut aliases) = (Vec::new(), Vec::new());
        for column in columns {
            let table = match column {
                ResultColumn::Star => None,
                ResultColumn::TableStar(table) => Some(folded(table.0)),
                ResultColumn::Expr(value, given) => {
                    let (term, alias) = (self.term(value)?, alias(given.as_ref()));
                    aliases.extend(alias.clone().map(|alias| (alias, term.clone())));
                    let written = value.to_string().to_ascii_lowercase();
                    let own = alias.or_else(|| Some(reference(bare(value))?.1));
                    // An outer query can quote an expression as a name, as in "count(*)".
                    let name = own.clone().unwrap_or_else(|| written.replace(' ', ""));
                    let alias = if own.is_none() && name.ends_with(')') {
                        format!(" AS {}", quoted(&name))
                    } else {
                        optional(given.as_ref())
                    };
                    outputs.push(Output { name, written, term, form: Form::Expression(alias) });
                    continue;
                }
            };
            let mut text = Some(verbatim(column));
            for relation in self
                .scope()
                .relations
                .iter()
                .filter(|relation| table.as_ref().is_none_or(|table| *table == relation.name))
            {
                for (name, term) in relation
                    .columns
                    .iter()
                    .filter(|(name, _)| table.is_some() || !relation.merged.contains(name))
                {
                    if table.is_none() && relation.is_reordered && term.kind.is_packed() {
                        return refuse(format!(
                            "{name} is in a join in parentheses: name the columns instead of *"
                        ));
                    }
                    outputs.push(Output {
                        name: name.clone(),
                        written: String::new(),
                        term: term.usable()?.named(quoted(name)),
                        form: Form::Star(text.take()),
                    });
                }
            }
            // The columns of an early use are not known yet.
            outputs.extend(text.map(|text| Output {
                name: String::new(),
                written: String::new(),
                term: Term::default(),
                form: Form::Star(Some(text)),
            }));
        }
        self.scope().aliases = aliases;
        Ok(outputs)
    }
}

/// Without parentheses and collations.
fn bare<'e>(value: &'e Expr<'e>) -> &'e Expr<'e> {
    if let Expr::Collate(inner, _) = value {
        return bare(inner);
    }
    if let Expr::Parenthesized(items) = value
        && let [only] = &items[..]
    {
        bare(only)
    } else {
        value
    }
}

/// A term in the `ORDER BY` of a compound `SELECT`. It repeats a result column, which has been rewritten.
fn position(arms: &[Arm<'_>], value: &Expr<'_>) -> String {
    if let Expr::Collate(inner, name) = value {
        return format!("{} COLLATE {name}", position(arms, inner));
    }
    let (sql, name) =
        (value.to_string(), reference(value).filter(|(table, _)| table.is_none()).map(|(_, name)| name));
    let find = |arm: &Arm<'_>| {
        let by_name = arm.outputs.iter().position(|output| Some(&output.name) == name.as_ref());
        by_name.or_else(|| arm.outputs.iter().position(|output| output.written.eq_ignore_ascii_case(&sql)))
    };
    arms.iter()
        .find_map(find)
        .filter(|_| narrow::integer(value).is_none())
        .map_or(sql, |index| (index + 1).to_string())
}
