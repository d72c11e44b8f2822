//! What a name means: a column of the innermost `SELECT` that has one, or else an alias of that `SELECT`.

use sqlite3_parser::ast::{Expr, Literal, Operator, WindowDef};

use super::{Result, Rewriter, Stored, Term, Type, refuse};
use crate::syntax::{folded, unquoted};

/// Of two columns with one name in a `SELECT`, the earlier rank wins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    #[default]
    Declared,
    Field,
    /// Such as `id` of `json_each`.
    Internal,
    /// A field that only unread records can have. It comes after all scopes.
    Absent,
}

#[derive(Clone, Debug, Default)]
pub struct Column<'a> {
    pub name: String,
    pub term: Term<'a>,
    pub rank: Rank,
    /// True if `*` only passes it on for use by name.
    pub is_hidden: bool,
    /// What has to be loaded for it, with the index of the source.
    pub stored: Vec<(usize, Stored)>,
    /// True if `USING` has merged it into the column of an earlier table.
    pub is_merged: bool,
    /// The value of such an earlier column in a right or full join.
    pub joined: Option<Term<'a>>,
}

impl<'a> Column<'a> {
    pub fn new(name: &str, term: Term<'a>) -> Self {
        Self { name: name.to_owned(), term, ..Self::default() }
    }

    /// As its name gives it without that of its table.
    pub fn unqualified(&self) -> Self {
        Self { term: self.joined.as_ref().unwrap_or(&self.term).clone(), joined: None, ..self.clone() }
    }
}

#[derive(Default)]
pub struct Relation<'a> {
    pub name: String,
    pub columns: Vec<Column<'a>>,
    /// Its index in the reads of topics, if a condition can narrow it.
    pub read: Option<usize>,
    /// Aliases of the joins in parentheses around it.
    pub joins: Vec<String>,
    /// `None` also for the recursive use of a common, which has to stay as it is.
    pub subquery: Option<super::joins::Subquery>,
}

impl Relation<'_> {
    /// Fields can differ only in case, and then need their exact name.
    pub fn position(&self, name: &str) -> Result<Option<usize>> {
        let named =
            || self.columns.iter().enumerate().filter(|(_, column)| column.name.eq_ignore_ascii_case(name));
        let Some((index, best)) = named().min_by_key(|(_, column)| (column.rank, column.name != name)) else {
            return Ok(None);
        };
        match named().find(|(_, other)| other.rank == best.rank && other.name != best.name) {
            Some((_, other)) if best.name != name => {
                refuse(format!("ambiguous column name: write {} or {}", best.name, other.name))
            }
            _ => Ok(Some(index)),
        }
    }
}

/// What an expression is computed from.
#[derive(Clone, Copy, Default)]
pub struct Uses {
    pub field: bool,
    pub other_column: bool,
    pub path: bool,
    pub aggregate: bool,
    pub window: bool,
}

#[derive(Clone)]
pub struct Alias<'a> {
    pub name: String,
    /// Of its result column.
    pub label: String,
    pub written: &'a Expr<'a>,
    pub term: Term<'a>,
    pub uses: Uses,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Stage {
    /// In `ON`, `WHERE` and the arguments of aggregates.
    #[default]
    Rows,
    Grouping,
    /// In `HAVING` and `ORDER BY`.
    Groups,
}

#[derive(Default)]
pub struct Scope<'a> {
    pub relations: Vec<Relation<'a>>,
    pub aliases: Vec<Alias<'a>>,
    pub windows: &'a [WindowDef<'a>],
    pub stage: Stage,
    /// True in `FROM` and `WHERE`.
    pub is_joining: bool,
    /// The lowercase names in `GROUP BY`.
    pub grouped: Vec<String>,
}

impl<'a> Scope<'a> {
    /// By their rank.
    fn columns(&self, table: Option<&String>, name: &str) -> Result<Vec<Column<'a>>> {
        let is_own = table.is_some_and(|table| self.relations.iter().any(|relation| relation.name == *table));
        let mut found = Vec::new();
        for relation in &self.relations {
            if table.is_none_or(
                |table| if is_own { relation.name == *table } else { relation.joins.contains(table) },
            ) && let Some(column) = relation.position(name)?.map(|index| &relation.columns[index])
                && (is_own || !column.is_merged)
            {
                found.push(if is_own { column.clone() } else { column.unqualified() });
            }
        }
        found.sort_by_key(|column| column.rank);
        Ok(found)
    }

    /// True if an alias comes before a field of its name: if it is a path, as in `value->>'cents' / 100 AS cents`, or if the field
    /// would leave a value that is not grouped.
    fn prefers(&self, alias: &Alias<'_>) -> bool {
        match alias.uses {
            Uses { aggregate: true, .. } => {
                self.stage == Stage::Groups && !self.grouped.contains(&alias.name)
            }
            Uses { field: true, .. } => false,
            Uses { path, other_column, .. } => path || other_column && self.stage != Stage::Rows,
        }
    }
}

pub fn is_boolean(expression: &Expr<'_>) -> bool {
    matches!(expression, Expr::Id(name) if name.0.eq_ignore_ascii_case("true") || name.0.eq_ignore_ascii_case("false"))
}

/// The lowercase table and the name of a column.
pub fn reference(expression: &Expr<'_>) -> Option<(Option<String>, String)> {
    match expression {
        Expr::Qualified(table, name) | Expr::DoublyQualified(_, table, name) => {
            Some((Some(folded(table.0)), unquoted(name.0)))
        }
        Expr::Id(name) if !is_boolean(expression) => Some((None, unquoted(name.0))),
        Expr::Name(name) => Some((None, unquoted(name.0))),
        Expr::Parenthesized(items) if items.len() == 1 => reference(&items[0]),
        _ => None,
    }
}

/// True for `value->>'name'` in any spelling.
fn is_path_to(expression: &Expr<'_>, name: &str) -> bool {
    let (json, path) = match expression {
        Expr::Binary(json, Operator::ArrowRightShift, path) => (*json, *path),
        Expr::FunctionCall { name, args: Some([json, path]), .. } if folded(name.0) == "json_extract" => {
            (json, path)
        }
        Expr::Parenthesized(items) => return items.iter().all(|item| is_path_to(item, name)),
        _ => return false,
    };
    reference(json).is_some_and(|(_, column)| column.eq_ignore_ascii_case("value"))
        && matches!(path, Expr::Literal(Literal::String(path)) if folded(path).trim_start_matches("$.").eq_ignore_ascii_case(name))
}

impl<'a> Rewriter<'a> {
    pub(super) fn scope(&mut self) -> &mut Scope<'a> {
        self.scopes.last_mut().expect("a SELECT has begun")
    }

    /// Notes that the statement needs a column.
    pub(super) fn mark(&mut self, column: &Column<'a>) {
        self.found.stored.extend(&column.stored);
        if column.is_hidden {
            self.found.hidden.insert(column.name.to_ascii_lowercase());
        }
        if column.rank == Rank::Field {
            self.found.wanted.add(&column.name);
        }
    }

    /// Uses a column.
    pub(super) fn bind(&mut self, column: Column<'a>) -> Column<'a> {
        self.mark(&column);
        self.uses.field |= matches!(column.rank, Rank::Field | Rank::Absent);
        self.uses.other_column |= matches!(column.rank, Rank::Declared | Rank::Internal);
        if let (Rank::Absent, Some(topics), Some(&(source, _))) =
            (column.rank, self.topics, column.stored.first())
        {
            let advice = topics[source].advice(&self.found.sources[source].topic);
            self.warn(
                Some(source),
                &format!("{} is NULL, as no record that was read has that field. {advice}", column.name),
            );
            self.done.needs_all = true;
        }
        column
    }

    /// The operand of a JSON path or function, where `value` plainly means the whole value.
    pub(super) fn document(&mut self, expression: &'a Expr<'a>) -> Result<Term<'a>> {
        match reference(expression) {
            Some((table, name)) if name.eq_ignore_ascii_case("value") => {
                Ok(self.resolve(table.as_ref(), &name)?.term)
            }
            _ => self.term(expression),
        }
    }

    /// An operand of a comparison. In a subquery, `value->>'id' = id` and `id = outer.id` do not mean one column twice.
    pub(super) fn operand(&mut self, expression: &'a Expr<'a>, other: &Expr<'_>) -> Result<Term<'a>> {
        if let Some((None, name)) = reference(expression).filter(|(_, name)| is_path_to(other, name))
            && self.scope().columns(None, &name)?.first().is_some_and(|own| own.rank == Rank::Field)
        {
            for scope in self.scopes.iter().rev().skip(1) {
                if let Some(outer) =
                    scope.columns(None, &name)?.into_iter().find(|outer| outer.rank == Rank::Declared)
                {
                    return Ok(self.bind(outer).term);
                }
            }
        }
        if let (Some((None, name)), Some((Some(_), same))) = (reference(expression), reference(other))
            && name.eq_ignore_ascii_case(&same)
            && let Some(absent) =
                self.scope().columns(None, &name)?.into_iter().next().filter(|own| own.rank == Rank::Absent)
        {
            return Ok(self.bind(absent).term);
        }
        self.term(expression)
    }

    pub(super) fn column(&mut self, table: Option<&String>, name: &str) -> Result<Column<'a>> {
        let column = self.resolve(table, name)?;
        for (source, _) in column.stored.iter().filter(|_| column.rank == Rank::Declared) {
            if self.topics.is_some_and(|topics| topics[*source].has_field(name)) {
                self.warn(Some(*source), &format!("{name} is a column of every topic. The value's field of that name is value->>'{name}'"));
            }
        }
        Ok(column)
    }

    fn resolve(&mut self, table: Option<&String>, name: &str) -> Result<Column<'a>> {
        // A field that is used only if nothing else has the name. In the survey, any may turn out to be absent.
        let mut fallback = None::<Column<'a>>;
        for level in (0..self.scopes.len()).rev() {
            let scope = &self.scopes[level];
            let columns = scope.columns(table, name)?;
            let alias = scope
                .aliases
                .iter()
                .find(|alias| table.is_none() && alias.name.eq_ignore_ascii_case(name))
                .cloned();
            let rank = columns.first().map_or(Rank::Absent, |column| column.rank);
            let is_preferred = alias.as_ref().is_some_and(|alias| scope.prefers(alias));
            if let Some(alias) =
                alias.as_ref().filter(|_| rank == Rank::Absent || rank == Rank::Field && is_preferred)
            {
                let term = self.alias(alias, level);
                return Ok(fallback
                    .filter(|_| self.topics.is_none())
                    .unwrap_or_else(|| Column::new(name, term)));
            }
            if self.topics.is_none() && rank != Rank::Declared {
                columns.iter().for_each(|column| self.mark(column));
            }
            let Some((column, others)) = columns.split_first() else { continue };
            if rank == Rank::Absent || rank == Rank::Field && self.topics.is_none() {
                fallback.get_or_insert_with(|| column.clone());
                continue;
            }
            if others.iter().any(|other| other.rank == rank) && (fallback.is_none() || self.topics.is_some())
            {
                return refuse(format!("ambiguous column name: {name}. Put its table in front of it"));
            }
            if let Some(absent) = fallback.clone().filter(|_| self.topics.is_some()) {
                // Only a condition is likely to refer to an outer query.
                if !self.scope().is_joining {
                    break;
                }
                let warning = format!(
                    "{name} means the outer column, as no record that was read has that field: put its table in front of it"
                );
                self.warn(absent.stored.first().map(|(source, _)| *source), &warning);
            }
            if table.is_none() {
                self.question(column, others, alias.as_ref(), level)?;
            }
            self.mark(column);
            return Ok(
                self.bind(fallback.filter(|_| self.topics.is_none()).unwrap_or_else(|| column.clone()))
            );
        }
        fallback.map(|column| self.bind(column)).map_or_else(|| refuse(self.unknown(table, name)), Ok)
    }

    /// The first topic in a scope that is known to have a field.
    fn source_with(&self, level: usize, name: &str) -> Option<usize> {
        let columns = self.scopes[level].relations.iter().filter_map(|relation| relation.columns.first());
        columns
            .flat_map(|column| &column.stored)
            .map(|(source, _)| *source)
            .find(|source| self.topics.is_some_and(|topics| topics[*source].has_field(name)))
    }

    fn alias(&mut self, alias: &Alias<'a>, level: usize) -> Term<'a> {
        let name = &alias.name;
        if let Some(source) = self
            .source_with(level, name)
            .filter(|_| !alias.uses.aggregate && !is_path_to(alias.written, name))
        {
            self.warn(
                Some(source),
                &format!("{name} means the alias. The field of that name needs its table in front of it"),
            );
        }
        // An aggregate would count the rows of the subquery.
        if level + 1 < self.scopes.len() && (alias.uses.aggregate || alias.uses.window) {
            alias.term.named(alias.label.clone())
        } else {
            alias.term.clone()
        }
    }

    /// Warns if the user may have meant something else than this column.
    fn question(
        &mut self,
        column: &Column<'a>,
        others: &[Column<'a>],
        alias: Option<&Alias<'a>>,
        level: usize,
    ) -> Result<()> {
        let name = &column.name;
        if column.rank == Rank::Declared
            && column.stored.is_empty()
            && let Some(source) = self.source_with(level, name)
        {
            let is_merged = |relation: &Relation<'_>| {
                relation.columns.iter().any(|other| other.is_merged && other.name == *name)
            };
            if !self.scopes[level].relations.iter().any(is_merged) {
                self.warn(
                    Some(source),
                    &format!(
                        "{name} means the column of another table. The field needs its table in front of it"
                    ),
                );
            }
        }
        let Some(&(source, _)) = column.stored.first().filter(|_| column.rank == Rank::Field) else {
            return Ok(());
        };
        let mut is_doubtful = alias
            .is_some_and(|Alias { uses, .. }| uses.other_column && !uses.field && !uses.aggregate)
            || self.scopes[level].stage == Stage::Grouping
                && alias.is_some_and(|alias| {
                    alias.uses.field && !alias.uses.aggregate && alias.term.sql != column.term.sql
                })
            || name != "id" && others.iter().any(|other| other.rank == Rank::Internal);
        // Who reads a topic by paths may not expect its fields as columns.
        for outer in self.scopes[..level]
            .iter()
            .filter(|_| self.found.sources.iter().any(|any| any.columns.contains(&Stored::Value)))
        {
            is_doubtful |= outer.columns(None, name)?.iter().any(|other| other.rank == Rank::Declared)
                || outer.aliases.iter().any(|alias| alias.name.eq_ignore_ascii_case(name));
        }
        if is_doubtful {
            self.warn(
                Some(source),
                &format!("{name} means the field, and not the alias or other column of that name"),
            );
        }
        Ok(())
    }

    fn unknown(&self, table: Option<&String>, name: &str) -> String {
        let known = |table: &String| {
            self.scopes.iter().flat_map(|scope| &scope.relations).any(|relation| relation.name == *table)
        };
        let mut text = match table {
            Some(table) if !known(table) => {
                return format!("no such column: {table}.{name}. Write a nested field as {table}->>'{name}'");
            }
            Some(table) => format!("no such column: {table}.{name}"),
            None => format!("no such column: {name}"),
        };
        for (topic, source) in self.topics.into_iter().flatten().zip(&self.found.sources) {
            text.extend(
                source
                    .columns
                    .contains(&Stored::Fields)
                    .then(|| format!(". {}", topic.advice(&source.topic))),
            );
        }
        text
    }

    pub(super) fn question_order(&mut self, term: &Term<'a>) {
        if term.kind == Type::Text && term.traits.is_inferred && term.document.is_mostly_ordered() {
            let warning = "a field is ordered as text, as not all its values are numbers or durations: convert it with CAST";
            self.warn(term.document.source(), warning);
        }
    }

    /// Notes a text that is sorted.
    pub(super) fn note_sorted(&mut self, term: &Term<'a>) {
        self.question_order(term);
        self.found.sorted.extend(term.origin.clone().filter(|_| term.kind == Type::Text));
    }
}
