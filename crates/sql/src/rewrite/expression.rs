//! Operators. They are written in their order, and conversions are calls, so precedence stays as it is.

use sqlite3_parser::ast::{self, Expr, Literal, Operator, TypeSize, UnaryOperator};

use super::compare::Test;
use super::narrow::integer;
use super::{Result, Rewriter, Term, Type, listed, optional, refuse, unquoted, verbatim};
use klamm_schema::value::decimal;
use klamm_schema::value::time::{Kind, Temporal};

/// Aliases are replaced by their expressions, which can multiply a statement's size.
const BYTES_MAX: usize = 4 << 20;

fn negation(not: bool) -> &'static str {
    if not { " NOT" } else { "" }
}

fn number<'a>(sql: String) -> Term<'a> {
    Term::new(sql, Type::Number)
}

impl<'a> Rewriter<'a, '_> {
    pub(super) fn terms<'e>(&mut self, all: impl IntoIterator<Item = &'e Expr<'e>>) -> Result<Vec<Term<'a>>> {
        all.into_iter().map(|one| self.term(one)).collect()
    }

    /// A condition or another native value after its keyword, or nothing.
    pub(super) fn clause(&mut self, keyword: &str, value: Option<&Expr<'_>>) -> Result<String> {
        value.map_or(Ok(String::new()), |value| Ok(format!(" {keyword} {}", self.term(value)?.native().sql)))
    }

    pub(super) fn term(&mut self, expression: &Expr<'_>) -> Result<Term<'a>> {
        let term = match expression {
            Expr::Literal(value) => literal(value),
            Expr::Id(_) | Expr::Name(_) | Expr::Qualified(..) | Expr::DoublyQualified(..) => {
                self.column(expression, true)?
            }
            Expr::Binary(left, operator, right) => self.binary(left, *operator, right)?,
            Expr::Unary(operator, operand) => unary(*operator, &self.term(operand)?)?,
            Expr::Between { lhs, not, start, end } => {
                let all = self.operands(&[lhs, start, end], Test::Order(2))?;
                number(format!("{}{} BETWEEN {} AND {}", all[0].sql, negation(*not), all[1].sql, all[2].sql))
            }
            Expr::InList { lhs, not, rhs: Some([Expr::Subquery(rhs)]) }
            | Expr::InSelect { lhs, not, rhs } => {
                let query = self.operand(rhs)?;
                self.within(lhs, *not, &query.to_string(), &query.columns())?
            }
            Expr::InList { lhs, not, rhs } => {
                let all: Vec<_> = [*lhs].into_iter().chain(rhs.unwrap_or_default()).collect();
                let all = self.operands(&all, Test::Equality)?;
                number(format!("{}{} IN ({})", all[0].sql, negation(*not), listed(&all[1..])))
            }
            Expr::InTable { lhs, not, rhs, args: None } => {
                let columns = self.table(rhs).columns;
                columns.iter().try_for_each(|(_, term)| term.usable().map(drop))?;
                self.within(lhs, *not, &format!("SELECT * FROM {rhs}"), &columns)?
            }
            Expr::Case { base, when_then_pairs, else_expr } => {
                self.case(*base, when_then_pairs, *else_expr)?
            }
            Expr::Cast { expr, type_name } => cast(&self.term(expr)?, type_name.as_ref())?,
            Expr::Collate(operand, name) => {
                let term = self.term(operand)?;
                term.wrap("", &format!(" COLLATE {name}"), term.kind)
            }
            Expr::FunctionCall { name, distinctness, args, order_by, filter_over } => self.call(
                name,
                *distinctness,
                args.unwrap_or_default(),
                order_by.as_ref(),
                filter_over.as_ref(),
            )?,
            Expr::FunctionCallStar { name, filter_over } => {
                self.call(name, None, &[], None, filter_over.as_ref())?
            }
            Expr::IsNull(operand) => number(format!("{} ISNULL", self.term(operand)?.sql)),
            Expr::NotNull(operand) => number(format!("{} NOTNULL", self.term(operand)?.sql)),
            Expr::Like { lhs, not, op, rhs, escape } => {
                let (text, pattern) = (self.term(lhs)?, self.term(rhs)?.text().sql);
                let is_date =
                    text.kind == Type::MILLISECONDS && pattern.contains('-') && !pattern.contains('[');
                let text = if is_date { text.time(Kind::Utc, None) } else { text }.text().sql;
                number(format!(
                    "{text}{} {} {pattern}{}",
                    negation(*not),
                    verbatim(op),
                    self.clause("ESCAPE", *escape)?
                ))
            }
            Expr::Parenthesized(items) => match &self.terms(items)?[..] {
                [only] => Term {
                    literal: only.literal.clone(),
                    labels: only.labels,
                    exact: only.exact.clone(),
                    ..only.wrap("(", ")", only.kind)
                },
                row => Term::new(
                    format!("({})", listed(&row.iter().map(Term::native).collect::<Vec<_>>())),
                    Type::Blob,
                ),
            },
            Expr::Exists(select) => number(format!("EXISTS ({})", self.select(select)?)),
            Expr::Subquery(select) => {
                let query = self.operand(select)?;
                match &query.columns()[..] {
                    [(_, only)] => only.named(format!("({query})")),
                    _ => Term::new(format!("({})", query.native()?), Type::Blob),
                }
            }
            Expr::InTable { .. } | Expr::Raise(..) | Expr::Variable(_) => {
                return refuse(format!("{expression} is not supported"));
            }
        };
        if term.sql.len() > BYTES_MAX {
            refuse("the query is too complex: use its aliases less often")
        } else {
            Ok(term)
        }
    }

    /// The operands of a comparison. Row values are compared member by member.
    fn operands(&mut self, all: &[&Expr<'_>], test: Test) -> Result<Vec<Term<'a>>> {
        let width = members(all[0]).len();
        if width == 1 || all.iter().any(|one| members(one).len() != width) {
            let mut terms = self.terms(all.iter().copied())?;
            return self.compare(&mut terms, test).map(|()| terms);
        }
        let mut rows = vec![Vec::new(); all.len()];
        for index in 0..width {
            let column =
                self.operands(&all.iter().map(|one| &members(one)[index]).collect::<Vec<_>>(), test)?;
            rows.iter_mut().zip(column).for_each(|(row, term)| row.push(term));
        }
        Ok(rows.iter().map(|row| Term::new(format!("({})", listed(row)), Type::Blob)).collect())
    }

    fn within(
        &mut self,
        left: &Expr<'_>,
        not: bool,
        query: &str,
        columns: &[(String, Term<'a>)],
    ) -> Result<Term<'a>> {
        let mut wanted = self.terms(members(left))?;
        let names: Vec<_> =
            columns.iter().enumerate().map(|(index, (_, term))| term.named(format!("c{index}"))).collect();
        let mut offered = names.clone();
        for (one, other) in wanted.iter_mut().zip(&mut offered) {
            let mut pair = [one.clone(), other.clone()];
            self.compare(&mut pair, Test::Equality)?;
            [*one, *other] = pair;
        }
        let (names, offered) = (listed(&names), listed(&offered));
        let query = if names == offered {
            query.to_owned()
        } else {
            format!("WITH \"in list\"({names}) AS ({query}) SELECT {offered} FROM \"in list\"")
        };
        Ok(number(format!("({}){} IN ({query})", listed(&wanted), negation(not))))
    }

    fn binary(&mut self, left: &Expr<'_>, operator: Operator, right: &Expr<'_>) -> Result<Term<'a>> {
        use Operator as O;
        let mut both = || Ok::<_, crate::Error>([self.term(left)?, self.term(right)?]);
        let is_truth = matches!(right, Expr::Id(name) if super::from::is_boolean(name.0));
        let (terms, kind): (Vec<_>, _) = match operator {
            O::ArrowRight | O::ArrowRightShift => {
                let (json, path) = (self.document(left)?, self.term(right)?);
                return self.member(&json, &path, operator == O::ArrowRightShift);
            }
            O::Add
            | O::Subtract
            | O::Multiply
            | O::Modulus
            | O::Divide
            | O::BitwiseAnd
            | O::BitwiseOr
            | O::LeftShift
            | O::RightShift => return arithmetic(both()?, operator),
            O::Concat => (
                both()?.map(|term| if self.is_in_modifier { term.stored() } else { term }.text()).into(),
                Type::Text,
            ),
            O::Is | O::IsNot if is_truth => (both()?.map(|term| term.native()).into(), Type::Number),
            O::And | O::Or => {
                let mut terms = both()?.map(|term| term.native());
                // The other condition may exclude the values that a conversion refuses.
                terms.sort_by_key(|term| {
                    term.sql.contains("klamm_number(") || term.sql.contains("klamm_time(")
                });
                (terms.into(), Type::Number)
            }
            O::Equals | O::NotEquals | O::Is | O::IsNot => {
                (self.operands(&[left, right], Test::Equality)?, Type::Number)
            }
            O::Less | O::LessEquals => (self.operands(&[left, right], Test::Order(1))?, Type::Number),
            O::Greater | O::GreaterEquals => (self.operands(&[left, right], Test::Order(0))?, Type::Number),
        };
        if let (O::Equals | O::Is, Some(one), Some(other)) = (operator, &terms[0].origin, &terms[1].origin) {
            self.done.joined.extend([one.clone(), other.clone()]);
        }
        Ok(infix(&terms[0], operator, &terms[1], kind))
    }

    fn case(
        &mut self,
        base: Option<&Expr<'_>>,
        branches: &[(Expr<'_>, Expr<'_>)],
        otherwise: Option<&Expr<'_>>,
    ) -> Result<Term<'a>> {
        let tests: Vec<_> = base.into_iter().chain(branches.iter().map(|(test, _)| test)).collect();
        let mut tests = if base.is_some() {
            self.operands(&tests, Test::Equality)?
        } else {
            self.terms(tests)?.iter().map(Term::native).collect()
        };
        let mut results = self.terms(branches.iter().map(|(_, result)| result).chain(otherwise))?;
        let kind = self.unify(&mut results)?;
        let mut sql = format!("CASE {}", base.map(|_| tests.remove(0).sql).unwrap_or_default());
        sql.extend(
            tests
                .iter()
                .zip(&results)
                .map(|(test, result)| format!(" WHEN {} THEN {}", test.sql, result.sql)),
        );
        sql.extend(results.get(branches.len()).map(|result| format!(" ELSE {}", result.sql)));
        let origin = (kind == Type::Unknown).then(|| self.sampled_origin(&results)).flatten();
        Ok(Term { origin, ..Term::new(sql + " END", kind) })
    }
}

fn members<'e>(value: &'e Expr<'e>) -> &'e [Expr<'e>] {
    if let Expr::Parenthesized(items) = value { items } else { std::slice::from_ref(value) }
}

fn literal<'a>(value: &Literal<'_>) -> Term<'a> {
    let (kind, literal) = match value {
        Literal::Numeric(digits) => (Type::Number, Some(digits.replace('_', ""))),
        Literal::String(text) => (Type::Text, Some(unquoted(text))),
        Literal::Blob(_) => (Type::Blob, None),
        Literal::Null => (Type::Null, None),
        Literal::CurrentDate | Literal::CurrentTimestamp => (Type::DateText, None),
        Literal::CurrentTime => (Type::TimeText, None),
        Literal::Keyword(_) => (Type::Text, None),
    };
    Term { literal, ..Term::new(verbatim(value), kind) }
}

fn infix<'a>(left: &Term<'a>, operator: Operator, right: &Term<'a>, kind: Type<'a>) -> Term<'a> {
    let operator = verbatim(&operator);
    match (&left.literal, &right.literal) {
        (_, Some(_)) => left.wrap("", &format!(" {operator} {}", right.sql), kind),
        (Some(_), None) => right.wrap(&format!("{} {operator} ", left.sql), "", kind),
        (None, None) => Term::new(format!("{} {operator} {}", left.sql, right.sql), kind),
    }
}

fn unary<'a>(operator: UnaryOperator, term: &Term<'a>) -> Result<Term<'a>> {
    Ok(match operator {
        UnaryOperator::Positive => term.wrap("+ ", "", term.kind),
        UnaryOperator::Negative if term.kind.scale().is_some() => {
            term.wrap("klamm_subtract(0, ", ")", term.kind)
        }
        UnaryOperator::Negative => Term {
            literal: term.literal.as_ref().map(|digits| format!("-{digits}")),
            ..term.numeric()?.wrap("- ", "", Type::Number)
        },
        UnaryOperator::Not | UnaryOperator::BitwiseNot => {
            number(format!("{} {}", verbatim(&operator), term.native().sql))
        }
    })
}

fn arithmetic(terms: [Term<'_>; 2], operator: Operator) -> Result<Term<'_>> {
    let is_sum = matches!(operator, Operator::Add | Operator::Subtract);
    if is_sum
        && terms[0].kind == (Type::Time { time: Temporal::DATE, has_ticks: false })
        && terms[1].kind == Type::Number
    {
        return Ok(infix(&terms[0].ticks(Temporal::DATE), operator, &terms[1], Type::Epoch(Temporal::DATE))
            .time(Kind::Date, None));
    }
    let are_days =
        operator == Operator::Subtract && terms.iter().all(|term| term.kind.time() == Some(Temporal::DATE));
    let [left, right] =
        terms.map(|term| if are_days { Ok(term.ticks(Temporal::DATE)) } else { term.numeric() });
    let (left, right) = (left?, right?);
    if is_sum
        && matches!((left.kind, right.kind), (Type::Epoch(one), Type::Epoch(other)) if one.tick() != other.tick())
    {
        return refuse("these times have different units: convert both with unixepoch(…) or julianday(…)");
    }
    if operator == Operator::Divide && (left.kind.is_packed() || right.kind.is_packed()) {
        return Ok(number(format!("klamm_divide({})", listed(&[left.decimal(), right.decimal()]))));
    }
    if let Some(constant) = fold(&left, operator, &right) {
        return Ok(constant);
    }
    let is_exact = left.kind.is_packed() || right.kind.is_packed();
    let names = [
        (Operator::Add, "add"),
        (Operator::Subtract, "subtract"),
        (Operator::Multiply, "multiply"),
        (Operator::Modulus, "remainder"),
    ];
    let exact = names.iter().find(|(known, _)| *known == operator).map(|(_, name)| {
        let terms = [left.decimal(), right.decimal()];
        let [one, other] = terms.each_ref().map(|term| term.kind.scale().unwrap_or(0));
        let scale = if operator == Operator::Multiply { one.saturating_add(other) } else { one.max(other) };
        Term::new(format!("klamm_{name}({})", listed(&terms)), Type::Decimal(scale))
    });
    if is_exact && let Some(exact) = exact {
        return Ok(exact);
    }
    // Only a constant is surely a duration: the difference of two times is no time.
    let is_shift = is_sum && matches!(left.kind, Type::Epoch(_)) && !right.sql.contains(char::is_alphabetic);
    let kind = if is_shift { left.kind } else { Type::Number };
    Ok(Term { exact: exact.map(Box::new), ..infix(&left.native(), operator, &right.native(), kind) })
}

/// Computes constants with a fraction exactly: as doubles, 0.06 + 0.01 is less than 0.07.
fn fold<'a>(left: &Term<'a>, operator: Operator, right: &Term<'a>) -> Option<Term<'a>> {
    let (one, other) = (decimal::parse(left.literal.as_ref()?)?, decimal::parse(right.literal.as_ref()?)?);
    let scale =
        Some(one.fractional_digit_count().max(other.fractional_digit_count())).filter(|scale| *scale > 0)?;
    let results = [
        (Operator::Add, &one + &other),
        (Operator::Subtract, &one - &other),
        (Operator::Multiply, one * other),
    ];
    let (_, result) = results.into_iter().find(|(known, _)| *known == operator)?;
    let digits = decimal::format(&result.with_scale(result.fractional_digit_count().max(scale)));
    Some(Term { sql: format!("({digits})"), literal: Some(digits), ..number(String::new()) })
}

/// SQLite reads the names of types that it lacks as "numeric", so that a date would become its year.
fn cast<'a>(term: &Term<'a>, target: Option<&ast::Type<'_>>) -> Result<Term<'a>> {
    let name = target.map(|target| target.name.to_ascii_lowercase()).unwrap_or_default();
    let has = |parts: &str| parts.split(' ').any(|part| name.contains(part));
    let native = |term: Term<'a>, kind| term.wrap("CAST(", &format!(" AS{})", optional(target)), kind);
    let places = target.and_then(|target| target.size.as_ref()).map(|size| match size {
        TypeSize::MaxSize(_) => 0,
        TypeSize::TypeSize(_, scale) => {
            integer(scale).and_then(|scale| u8::try_from(scale).ok()).unwrap_or(u8::MAX)
        }
    });
    Ok(match (name.as_str(), places) {
        ("decimal" | "numeric", Some(places)) => {
            term.numeric()?.decimal().wrap("klamm_round(", &format!(", {places})"), Type::Decimal(places))
        }
        ("decimal", None) => term.numeric()?.decimal(),
        ("numeric", None) if term.kind.scale().is_some() => term.clone(),
        ("date", _) => term.time(Kind::Date, None).ticks(Temporal::DATE).time(Kind::Date, None),
        _ if has("timestamp datetime") => Term {
            kind: Type::Time { time: Kind::Utc.with_digits(0), has_ticks: false },
            unpacked: None,
            ..term.time(Kind::Utc, None)
        },
        ("string" | "uuid", _) => term.text().wrap("CAST(", " AS TEXT)", Type::Text),
        ("boolean" | "bool", _) => term.native().wrap("(klamm_number(", ") != 0)", Type::Number),
        // The year, or the hour.
        _ if has("int") && matches!(term.kind, Type::DateText | Type::TimeText) => {
            native(term.clone(), Type::Number)
        }
        _ if has("int") => native(
            term.numeric()?.text(),
            if let Type::Epoch(_) = term.kind { term.kind } else { Type::Number },
        ),
        _ if has("char clob text") => native(term.text(), Type::Text),
        _ if has("blob") => native(term.text(), Type::Blob),
        _ if has("real floa doub num") => native(term.numeric()?.native(), Type::Number),
        _ => {
            return refuse(format!(
                "cannot cast to '{name}': use integer, real, decimal, text, blob, boolean, date or timestamp"
            ));
        }
    })
}
