//! The tables of a `SELECT`, and the columns that its names refer to.

use sqlite3_parser::ast::{
    As, Expr, FromClause, JoinConstraint, JoinOperator, JoinType, QualifiedName, SelectTable,
};

use super::narrow::Area;
use super::{Result, Rewriter, Term, Type, folded, listed, optional, refuse, verbatim};
use crate::database::{LATEST, MAIN};
use klamm_schema::value::Shape;

/// Folded names with their values.
pub type Columns<'a> = Vec<(String, Term<'a>)>;

/// A common table expression.
pub struct Common<'a> {
    pub name: String,
    pub columns: Columns<'a>,
    pub is_defined: bool,
    /// True if it is used before its types are known, as by recursion. It then has only native values.
    pub is_untyped: bool,
}

#[derive(Default)]
pub struct Relation<'a> {
    pub name: String,
    pub columns: Columns<'a>,
    /// Columns that `USING` has merged into those of an earlier table.
    pub merged: Vec<String>,
    /// Its index in the reads of topics, if a condition can narrow it.
    pub read: Option<usize>,
    /// True in a nested join with merged columns, which SQLite moves to other places in `*`.
    pub is_reordered: bool,
    /// Aliases of the joins in parentheses around it.
    joins: Vec<String>,
    topic: Option<usize>,
}

#[derive(Default)]
pub struct Scope<'a> {
    pub relations: Vec<Relation<'a>>,
    pub aliases: Columns<'a>,
}

fn find<'c, 'a>(columns: &'c Columns<'a>, name: &str) -> Option<&'c Term<'a>> {
    columns.iter().find(|(known, _)| known == name).map(|(_, term)| term)
}

pub fn alias(alias: Option<&As<'_>>) -> Option<String> {
    alias.map(|(As::As(name) | As::Elided(name))| folded(name.0))
}

/// The alias after parentheses renames a single table. The tables of a join keep their own names too.
fn nest(relations: &mut [Relation<'_>], alias: Option<String>) {
    let is_reordered = relations.iter().any(|relation| !relation.merged.is_empty());
    match (relations, alias) {
        ([only], Some(alias)) => only.name = alias,
        (relations, alias) => {
            for relation in relations {
                relation.is_reordered |= is_reordered;
                relation.joins.extend(alias.clone());
            }
        }
    }
}

pub fn is_boolean(name: &str) -> bool {
    name.eq_ignore_ascii_case("true") || name.eq_ignore_ascii_case("false")
}

/// The table and the name of a column.
pub fn reference(expression: &Expr<'_>) -> Option<(Option<String>, String)> {
    if let Expr::Qualified(table, name) | Expr::DoublyQualified(_, table, name) = expression {
        return Some((Some(folded(table.0)), folded(name.0)));
    }
    matches!(expression, Expr::Id(_) | Expr::Name(_)).then(|| (None, folded(&expression.to_string())))
}

impl<'a> Rewriter<'a, '_> {
    pub(super) fn scope(&mut self) -> &mut Scope<'a> {
        self.scopes.last_mut().expect("a SELECT has begun")
    }

    /// The operand of a JSON path or function, where `value` plainly means the whole value.
    pub(super) fn document(&mut self, expression: &Expr<'_>) -> Result<Term<'a>> {
        if reference(expression).is_some_and(|(_, name)| name == "value") {
            self.column(expression, false)
        } else {
            self.term(expression)
        }
    }

    pub(super) fn column(&mut self, expression: &Expr<'_>, may_mean_field: bool) -> Result<Term<'a>> {
        let (sql, (table, name)) = (expression.to_string(), reference(expression).unwrap_or_default());
        for (level, scope) in self.scopes.iter().rev().enumerate() {
            let by_name =
                |relation: &&Relation<'_>| table.as_ref().is_none_or(|table| *table == relation.name);
            let by_join =
                |relation: &&Relation<'_>| table.as_ref().is_some_and(|table| relation.joins.contains(table));
            for relation in
                scope.relations.iter().filter(by_name).chain(scope.relations.iter().filter(by_join))
            {
                if let Some(topic) =
                    relation.topic.filter(|topic| may_mean_field && self.topics[*topic].hides(&name))
                {
                    self.done.warnings.insert((topic, format!("{name} is a column of every topic. The value's field of that name is value->>'{name}'")));
                }
                if let Some(term) = find(&relation.columns, &name) {
                    return Ok(term.usable()?.named(sql));
                }
            }
            // A UNION may still convert the result column itself.
            if let Some(term) = find(&scope.aliases, &name).filter(|_| table.is_none()) {
                return Ok(term.named(if level == 0 { format!("({})", term.sql) } else { sql }));
            }
        }
        Ok(Term::new(sql, if is_boolean(&name) { Type::Number } else { Type::Unknown }))
    }

    pub(super) fn table(&mut self, table: &QualifiedName<'_>) -> Relation<'a> {
        let mut relation = Relation { name: folded(table.name.0), ..Relation::default() };
        if let Some(common) =
            self.commons.iter_mut().rfind(|common| table.db_name.is_none() && common.name == relation.name)
        {
            common.is_untyped |= !common.is_defined;
            relation.columns.clone_from(&common.columns);
        } else if let Some(index) =
            self.topics.iter().position(|topic| topic.source.topic.eq_ignore_ascii_case(&relation.name))
        {
            let is_latest = table.db_name.as_ref().is_some_and(|schema| folded(schema.0) == LATEST);
            relation.columns = self.topics[index].columns(index, if is_latest { LATEST } else { MAIN });
            (relation.topic, relation.read) = (Some(index), (!is_latest).then_some(self.done.reads.len()));
            self.done.reads.push((index, vec![Area::ALL]));
        }
        relation
    }

    /// `json_each` and its relatives.
    fn table_function(
        &mut self,
        name: &QualifiedName<'_>,
        arguments: &[Expr<'_>],
    ) -> Result<(String, Relation<'a>)> {
        let mut terms =
            arguments.iter().map(|one| Ok(self.document(one)?.native())).collect::<Result<Vec<_>>>()?;
        let mut kind = terms.first().map(|json| json.kind);
        if let [json, path] = &terms[..] {
            let target = self.follow(json, path)?;
            kind = Some(Type::Json(target.shape));
            terms = if target.path.sql == path.sql && !matches!(target.shape, Shape::Nullable(..)) {
                terms
            } else {
                // JSON's null would give a row.
                vec![json.wrap("nullif((", &format!(") -> {}, 'null')", target.path.sql), Type::Unknown)]
            };
        }
        let function = folded(name.name.0);
        let value = if function == "json_each"
            && let Some(Type::Json(shape)) = kind
            && let Shape::Array(item) | Shape::Map(item) = shape.non_null()
        {
            let Term { kind, labels, .. } = Term::default().extract("", item, false);
            let is_date =
                kind.time().is_some_and(|time| time.kind != klamm_schema::value::time::Kind::TimeOfDay);
            Term {
                labels,
                kind: if is_date { Type::DateText } else { Term::new(String::new(), kind).native().kind },
                ..Term::default()
            }
        } else {
            Term::default()
        };
        let column =
            |name: &str| (name.to_owned(), if name == "value" { value.clone() } else { Term::default() });
        let columns = "key value type atom id parent fullkey path".split(' ').map(column).collect();
        Ok((
            format!("{name}({})", listed(&terms)),
            Relation { name: function, columns, ..Relation::default() },
        ))
    }

    /// Adds the tables to the scope. Returns the clause in pieces, each followed by a condition, which may use later tables and aliases.
    pub(super) fn tables<'e>(
        &mut self,
        from: &'e FromClause<'e>,
    ) -> Result<Vec<(String, Option<&'e Expr<'e>>)>> {
        let (mut pieces, start) = (Vec::new(), self.scope().relations.len());
        let joins = from
            .joins
            .iter()
            .flatten()
            .map(|join| (Some(&join.operator), &join.table, join.constraint.as_ref()));
        for (operator, table, constraint) in
            from.select.map(|first| (None, first, None)).into_iter().chain(joins)
        {
            let before = self.scope().relations.len();
            pieces.push((optional(operator), None));
            let (sql, relation, name) = match table {
                SelectTable::Table(table, name, _) => (table.to_string(), Some(self.table(table)), name),
                SelectTable::TableCall(function, arguments, name) => {
                    let (sql, relation) = self.table_function(function, arguments.unwrap_or_default())?;
                    (sql, Some(relation), name)
                }
                SelectTable::Select(select, name) => {
                    // It cannot see the tables beside it.
                    let own = std::mem::take(self.scope());
                    let query = self.select(select)?;
                    *self.scope() = own;
                    (
                        format!("({query})"),
                        Some(Relation { columns: query.columns(), ..Relation::default() }),
                        name,
                    )
                }
                SelectTable::Sub(inner, name) => {
                    pieces.push((" (".to_owned(), None));
                    pieces.extend(self.tables(inner)?);
                    // SQLite ignores parentheses around the first tables, unless they have an alias.
                    if operator.is_some() || name.is_some() {
                        nest(&mut self.scope().relations[before..], alias(name.as_ref()));
                    }
                    (")".to_owned(), None, name)
                }
            };
            self.scope().relations.extend(relation.map(|relation| Relation {
                name: alias(name.as_ref()).unwrap_or(relation.name),
                ..relation
            }));
            let sql = format!(" {sql}{}", optional(name.as_ref()));
            match constraint {
                Some(JoinConstraint::On(condition)) => pieces.push((sql, Some(condition))),
                Some(using @ JoinConstraint::Using(names)) => {
                    self.merge(start..before, |name| names.iter().any(|used| folded(used.0) == name))?;
                    pieces.push((format!("{sql} {}", verbatim(using)), None));
                }
                None => pieces.push((sql, None)),
            }
            if matches!(operator, Some(JoinOperator::TypedJoin(Some(kind))) if kind.contains(JoinType::NATURAL))
            {
                self.merge(start..before, |_| true)?;
            }
        }
        Ok(pieces)
    }

    /// Joins the last tables with those on their `left` by columns of the same name, which leaves no room for a conversion.
    fn merge(&mut self, left: std::ops::Range<usize>, is_used: impl Fn(&str) -> bool) -> Result<()> {
        let mut relations = std::mem::take(&mut self.scope().relations);
        let (earlier, later) = relations.split_at_mut(left.end);
        for relation in later {
            for (name, term) in relation.columns.iter().filter(|(name, _)| is_used(name)) {
                let Some(other) = earlier[left.start..].iter().find_map(|other| find(&other.columns, name))
                else {
                    continue;
                };
                self.question_envelope_keys(&[other, term]);
                let (one, another) = (self.class(other.usable()?), self.class(term.usable()?));
                if one != another
                    && (one.and(another).is_some() || term.kind.is_packed() || other.kind.is_packed())
                {
                    return refuse(format!(
                        "{name} has different types in the joined tables: compare them with ON, which converts"
                    ));
                }
                self.done.joined.extend([term, other].into_iter().filter_map(|term| term.origin.clone()));
                relation.merged.push(name.clone());
            }
        }
        self.scope().relations = relations;
        Ok(())
    }
}
