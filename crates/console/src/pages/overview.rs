//! `/`: health, problems, throughput, and how to connect.
//!
//! The charts add up the data of all brokers. While that of one is missing, they show no lag, and their points are
//! `is_partial`. A broker counts as online until the controller fences it, and as unconfirmed if it sends no report.

use std::collections::{BTreeMap, BTreeSet};

use axum::response::Response;
use maud::{Html, html};
use serde::Serialize;

use super::clients;
use super::connect::{self, ClientEndpoint};
use crate::error::Result;
use crate::query::groups;
use crate::query::nodes::{self, BrokerRow, Refused};
use crate::ui::chart::{byte_rate_chart, chart};
use crate::ui::format::{ago, clipped, compact, duration, number};
use crate::ui::layout::NavSection;
use crate::ui::{self, Tone};
use crate::visit::Visit;
use klamm_activity::explain::connection::OUTDATED;
use klamm_activity::problems::ClassifiedProblem;
use klamm_activity::{Query, Report, Sample};
use klamm_base::types::{NodeId, TimestampMs};
use klamm_security::acl::{Operation, ResourceType};

/// Age up to which a refusal is a current problem.
pub(super) const RECENT_MS: i64 = 5 * 60_000;
const REFUSALS_SHOWN: usize = 3;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct OverviewProblem {
    severity: Tone,
    title: String,
    cause: String,
    fix: String,
    /// Page with the details.
    link: &'static str,
}

#[derive(Serialize)]
struct Overview {
    cluster_id: String,
    health: Tone,
    problems: Vec<OverviewProblem>,
    brokers: Vec<BrokerRow>,
    /// Unfenced brokers that sent no report. A failed broker stays unfenced until a controller notices it.
    unconfirmed_brokers: Vec<NodeId>,
    /// Without the internal ones.
    topics: usize,
    partitions: usize,
    groups: usize,
    clients: usize,
    /// Age of the oldest record of a tiered topic that is not in the bucket, or 0; `None` without such topics.
    uncopied_ms: Option<i64>,
    /// True if that age leaves out partitions, whose leaders are offline or gave no report.
    #[serde(skip)]
    lacks_leaders: bool,
    /// Time of the newest complete backup.
    backup_ms: Option<TimestampMs>,
    /// Sums over the nodes; `None` without the permission.
    history: Option<Vec<SampleSum>>,
    endpoints: Vec<ClientEndpoint>,
}

/// Sum of the nodes' samples of one time.
#[derive(Serialize)]
struct SampleSum {
    #[serde(flatten)]
    total: Sample,
    /// True if a broker's sample is missing. The rates then leave that broker out, and the lag is unknown.
    is_partial: bool,
}

impl SampleSum {
    fn of(at_ms: TimestampMs, samples: &[&Sample]) -> Self {
        let mut total = Sample { at_ms, lag: Some(0), ..Sample::default() };
        for sample in samples {
            total.records_in_per_second += sample.records_in_per_second;
            total.bytes_in_per_second += sample.bytes_in_per_second;
            total.bytes_out_per_second += sample.bytes_out_per_second;
            total.lag = total.lag.zip(sample.lag).map(|(sum, lag)| sum.saturating_add(lag));
            total.brokers = total.brokers.max(sample.brokers);
        }
        let is_partial = samples.len() < total.brokers;
        Self { total: Sample { lag: total.lag.filter(|_| !is_partial), ..total }, is_partial }
    }
}

fn cluster_problem(ClassifiedProblem { kind, title, problem }: ClassifiedProblem) -> OverviewProblem {
    let severity = match problem.is_critical {
        true => Tone::Bad,
        // An accepted risk must not hide a failure by keeping the status degraded.
        false if kind.is_risk() => Tone::Info,
        false => Tone::Warning,
    };
    OverviewProblem { severity, title, cause: problem.cause, fix: problem.fix, link: "/cluster" }
}

fn node_problems(reports: &[Report]) -> impl Iterator<Item = OverviewProblem> {
    reports.iter().flat_map(|report| {
        report.problems.iter().map(|problem| OverviewProblem {
            severity: if problem.is_critical { Tone::Bad } else { Tone::Warning },
            title: format!("Node {} needs attention", report.node),
            cause: problem.cause.clone(),
            fix: problem.fix.clone(),
            link: "/cluster",
        })
    })
}

/// The latest refusal of each error.
fn client_problems(refusals: Vec<Refused>, now_ms: TimestampMs) -> impl Iterator<Item = OverviewProblem> {
    let mut errors = BTreeSet::new();
    let refusals = refusals.into_iter().filter(|refused| !refused.is_resolved).map(|refused| refused.refusal);
    let recent = refusals
        .filter(move |refusal| now_ms - refusal.last_ms < RECENT_MS && errors.insert(refusal.error.clone()));
    recent.take(REFUSALS_SHOWN).map(|refusal| OverviewProblem {
        severity: Tone::Info,
        title: match refusal.client_id.as_str() {
            id if refusal.error == OUTDATED => {
                format!("Kafka 4 would refuse client {:?} at {}", clipped(id, 60), refusal.host)
            }
            "" => format!("A client at {} got {}", refusal.host, refusal.error),
            id => format!("Client {:?} at {} got {}", clipped(id, 60), refusal.host, refusal.error),
        },
        cause: refusal.cause,
        fix: refusal.fix,
        link: "/refused",
    })
}

/// Sums the nodes' samples. The latest is left out until every node has taken it.
fn history(reports: &[Report]) -> Vec<SampleSum> {
    let until_ms = reports.iter().filter_map(|report| report.history.last()).map(|sample| sample.at_ms).min();
    let mut by_time: BTreeMap<TimestampMs, Vec<&Sample>> = BTreeMap::new();
    for sample in
        reports.iter().flat_map(|report| &report.history).filter(|sample| Some(sample.at_ms) <= until_ms)
    {
        by_time.entry(sample.at_ms).or_default().push(sample);
    }
    by_time.iter().map(|(at_ms, samples)| SampleSum::of(*at_ms, samples)).collect()
}

pub(crate) async fn page(visit: &Visit) -> Result<Response> {
    // Unlike other pages, `/` has always ignored parameters, such as those of uptime checks.
    let query = Query { clients: true, refusals: true, history: true, ..Query::default() };
    let (brokers, groups, reports) =
        tokio::join!(nodes::brokers(visit), groups::list(visit), nodes::reports(visit, &query));
    let (cluster_id, brokers) = brokers?;
    let topics = visit.session.topics();
    let mut refusals = nodes::refusals(&reports);
    clients::check_topics(&mut refusals, &topics);

    let mut problems: Vec<_> = visit.session.cluster_problems().into_iter().map(cluster_problem).collect();
    let mut unconfirmed_brokers = Vec::new();
    for broker in &brokers {
        if broker.is_fenced || reports.iter().any(|report| report.node == broker.id) {
            continue;
        }
        unconfirmed_brokers.push(broker.id);
        problems.push(OverviewProblem {
            severity: Tone::Warning,
            title: format!("No report from node {}", broker.id),
            cause: format!(
                "Node {} cannot get the state of the broker at {}.",
                visit.console.node.id, broker.address
            ),
            fix: "Check that it runs and that the nodes reach each other.".to_owned(),
            link: "/cluster",
        });
    }
    problems.extend(node_problems(&reports).chain(client_problems(refusals, visit.now_ms())));
    problems.sort_by_key(|problem| problem.severity);
    let health = match problems.first() {
        Some(worst) if worst.severity < Tone::Info => worst.severity,
        _ => Tone::Good,
    };

    let user_topics = || topics.iter().filter(|topic| !topic.is_internal);
    let client_count = reports
        .iter()
        .flat_map(|report| &report.clients)
        .map(|client| (&client.client_id, &client.host, &client.principal))
        .collect::<BTreeSet<_>>()
        .len();
    let lacks_leaders =
        topics.iter().any(|topic| topic.offline_partitions > 0) || !unconfirmed_brokers.is_empty();

    let overview = Overview {
        cluster_id,
        health,
        problems,
        brokers,
        unconfirmed_brokers,
        topics: user_topics().count(),
        partitions: user_topics().map(|topic| topic.partitions).sum(),
        groups: groups.len(),
        clients: client_count,
        uncopied_ms: reports.iter().filter_map(|report| report.uncopied_ms).max(),
        lacks_leaders,
        backup_ms: reports.iter().filter_map(|report| report.backup_ms).max(),
        history: visit.may_on_cluster(Operation::Describe).then(|| history(&reports)),
        endpoints: connect::endpoints(visit),
    };
    Ok(visit.page(NavSection::Overview, "Overview", &overview, || render(visit, &overview)))
}

fn charts(history: &[SampleSum]) -> Html {
    let series = |value: fn(&Sample) -> Option<f64>| {
        history.iter().map(|SampleSum { total, .. }| (total.at_ms, value(total))).collect::<Vec<_>>()
    };
    let bytes_in = series(|sample| Some(sample.bytes_in_per_second));
    let bytes_out = series(|sample| Some(sample.bytes_out_per_second));

    html! {
        div.columns {
            (byte_rate_chart("Throughput", &[("Produced", &bytes_in), ("Consumed", &bytes_out)]))
            (chart("Records per second", &[("Produced", &series(|sample| Some(sample.records_in_per_second)))], compact))
            (chart("Consumer lag", &[("All groups", &series(|sample| sample.lag.map(|lag| lag as f64)))], compact))
        }
        @if history.iter().any(|sum| sum.is_partial) {
            p.muted {
                "Some points lack the data of a broker, for example because it has stopped or restarted since. "
                "There, the rates leave that broker out, and the lag is not shown."
            }
        }
    }
}

fn first_record(visit: &Visit, endpoint: &ClientEndpoint) -> Html {
    ui::card(
        "Send your first record",
        &html! {
            div.body {
                p.muted { "There are no topics yet. This command writes a record to the topic " code { "greetings" } ", which is created on first use unless that is turned off." }
                (ui::snippet("the command", &endpoint.produce_command("greetings")))
                @if visit.offers(Operation::Create, (ResourceType::Topic, "greetings")) {
                    div.actions { a.button.primary href="/new-topic" { "Create a topic" } }
                }
            }
        },
    )
}

fn render(visit: &Visit, overview: &Overview) -> Html {
    let Overview { brokers, unconfirmed_brokers, problems, endpoints, .. } = overview;
    let online_brokers = brokers.iter().filter(|broker| !broker.is_fenced).count();
    let health = match overview.health {
        Tone::Bad => "Critical",
        Tone::Warning => "Degraded",
        Tone::Info | Tone::Good => "Healthy",
    };

    html! {
        (ui::heading(&[], "Overview", &html! { span.muted { "Cluster " span.mono { (overview.cluster_id) } } }))
        (ui::live(visit, &html! {
            (ui::stats(&[
                ("Status", ui::badge(overview.health, health)),
                ("Brokers online", html! {
                    (online_brokers) " of " (brokers.len())
                    @if !unconfirmed_brokers.is_empty() { " " (ui::badge(Tone::Warning, &format!("{} unconfirmed", unconfirmed_brokers.len()))) }
                }),
                ("Topics", html! { (number(overview.topics)) }),
                ("Partitions", html! { (number(overview.partitions)) }),
                ("Groups", html! { (number(overview.groups)) }),
                ("Clients", html! { (number(overview.clients)) }),
            ]))
            @if !problems.is_empty() {
                (ui::card("Problems", &html! {
                    div.body {
                        @for problem in problems {
                            (ui::callout(problem.severity, &problem.title, &html! {
                                (ui::explanation(&problem.cause, &problem.fix))
                                a href=(problem.link) { @if problem.link == "/refused" { "All refused requests" } @else { "Cluster details" } }
                            }))
                        }
                    }
                }))
            }
            @if let Some(at_ms) = overview.backup_ms {
                (ui::card("Last backup", &html! {
                    p.body { "The newest complete backup is from " b { (ago(at_ms, visit.now_ms())) } "." }
                }))
            }
            @if let Some(age_ms) = overview.uncopied_ms {
                (ui::card("Tiered storage", &html! {
                    p.body {
                        @if overview.lacks_leaders { "Which records the bucket lacks is unknown while a leader is offline or sends no report." }
                        @else if age_ms == 0 { "The bucket has all records of the tiered topics." }
                        @else {
                            "The oldest record that is not in the bucket is " b { (duration(age_ms)) } " old. "
                            span.muted { "A topic's " code { "segment.ms" } " limits that age." }
                        }
                    }
                }))
            }
            @if overview.topics == 0 { @if let Some(endpoint) = endpoints.first() { (first_record(visit, endpoint)) } }
            @if let Some(history) = &overview.history { (charts(history)) }
        }))
        (connect::instructions(endpoints))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_has_no_dip_while_a_node_has_yet_to_sample() {
        let report = |lags: &[Option<i64>]| {
            let sample = |(at_ms, lag): (i64, &Option<i64>)| Sample {
                at_ms,
                bytes_in_per_second: 1.0,
                lag: *lag,
                ..Sample::default()
            };
            Report { history: (0..).zip(lags).map(sample).collect(), ..Report::default() }
        };
        let sums = history(&[report(&[Some(1), Some(2), Some(3)]), report(&[Some(10), None]), report(&[])]);
        let sums: Vec<_> = sums
            .iter()
            .map(|SampleSum { total, .. }| (total.at_ms, total.bytes_in_per_second, total.lag))
            .collect();
        assert_eq!(sums, [(0, 2.0, Some(11)), (1, 2.0, None)]);
    }

    #[test]
    fn a_sum_is_partial_for_the_time_in_which_a_lost_broker_ran() {
        let sample = |(at_ms, brokers)| Sample { at_ms, brokers, lag: Some(5), ..Sample::default() };
        let survivor = Report { history: [(0, 3), (1, 2)].map(sample).into(), ..Report::default() };
        let sums = history(&[survivor.clone(), survivor]);
        let sums: Vec<_> = sums.iter().map(|sum| (sum.is_partial, sum.total.lag)).collect();
        assert_eq!(sums, [(true, None), (false, Some(10))]);
    }
}
