//! `kafka-broker-api-versions.sh` and `kafka-cluster.sh api-versions`: prints the APIs that each broker serves.

use kafka_protocol::messages::ApiVersionsResponse;

use super::options::{Connect, join};
use super::{Output, Tool};
use klamm_client::cluster::Cluster;
use klamm_client::failure::{Failure, check};
use klamm_client::versions_request;
use klamm_protocol::guard::{api_name, versions};

/// APIs that clients know and no broker may lack in the list: Kafka prints them even where they are not served.
const OF_TELEMETRY: [i16; 2] = [71, 72];

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    #[command(flatten)]
    connect: Connect,
}

impl Tool for Options {
    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        let cluster = self.connect.open().await?;
        print_versions(&cluster, output).await
    }
}

/// Prints the APIs of each broker, or of each controller if the cluster was reached through one.
pub(crate) async fn print_versions(cluster: &Cluster, output: Output<'_>) -> Result<(), Failure> {
    let mut nodes = cluster.describe(false).await?.brokers;
    nodes.sort_by_key(|node| node.broker_id.0);

    for node in nodes {
        let id = node.broker_id.0;
        let rack = node.rack.as_ref().map_or("null", |rack| rack.as_str());
        let host = node.host.as_str();
        let port = node.port;
        let is_fenced = node.is_fenced;
        write!(output, "{host}:{port} (id: {id} rack: {rack} isFenced: {is_fenced}) -> ")?;

        // Under its usual name, klamm's client is exempt from `--kafka-version`. This tool shows what other clients get.
        let mut request = versions_request();
        request.client_software_name = format!("{}-tool", request.client_software_name).into();
        match cluster.ask_node(id, request).await {
            Ok(response) => {
                check(response.error_code, None)?;
                writeln!(output, "{}", describe(&response))?;
            }
            Err(failure) => writeln!(output, "ERROR: {failure}")?,
        }
    }
    Ok(())
}

/// The APIs of a broker, with the newest version that clients of this release use (`NodeApiVersions.toString`).
fn describe(response: &ApiVersionsResponse) -> String {
    let range = |min: i16, max: i16| if min == max { min.to_string() } else { format!("{min} to {max}") };
    let mut apis: Vec<_> = response
        .api_keys
        .iter()
        .map(|api| {
            let name = api_name(api.api_key).unwrap_or("UNKNOWN");
            let usable = versions(api.api_key).and_then(|(min, max)| {
                let usable = max.min(api.max_version);
                (usable >= min.max(api.min_version)).then_some(usable)
            });
            let usable = usable.map_or_else(|| "unusable".to_owned(), |usable| format!("usable: {usable}"));
            let served = range(api.min_version, api.max_version);
            (api.api_key, format!("{name}({}): {served} [{usable}]", api.api_key))
        })
        .collect();
    for key in OF_TELEMETRY {
        if apis.iter().all(|(served, _)| *served != key) {
            let name = api_name(key).unwrap_or("UNKNOWN");
            apis.push((key, format!("{name}({key}): UNSUPPORTED")));
        }
    }
    apis.sort();
    format!("(\n\t{}\n)", join(apis.into_iter().map(|(_, api)| api), ",\n\t"))
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::api_versions_response::ApiVersion;

    use super::*;

    #[test]
    fn apis_are_printed_as_by_kafka() {
        let api = |key, min, max| {
            ApiVersion::default().with_api_key(key).with_min_version(min).with_max_version(max)
        };
        let response =
            ApiVersionsResponse::default().with_api_keys(vec![api(46, 0, 0), api(0, 0, 13), api(72, 0, 0)]);
        let expected = "(\n\tProduce(0): 0 to 13 [usable: 13],\n\
                        \tListPartitionReassignments(46): 0 [usable: 0],\n\
                        \tGetTelemetrySubscriptions(71): UNSUPPORTED,\n\
                        \tPushTelemetry(72): 0 [usable: 0]\n)";
        assert_eq!(describe(&response), expected);
    }
}
