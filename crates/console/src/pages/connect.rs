//! Settings and commands with which a client connects.

use klamm_base::process::shell::ShellCommand;
use maud::{Html, html};
use serde::Serialize;

use crate::session::ClientListenerInfo;
use crate::ui::{card, snippet};
use crate::visit::Visit;

#[derive(Clone, Debug, Serialize)]
pub(super) struct ClientEndpoint {
    listener: String,
    bootstrap_server: String,
    security_protocol: &'static str,
    sasl_mechanisms: Vec<&'static str>,
}

/// This node's listeners. One without an address of its own has the host by which the browser came.
pub(super) fn endpoints(visit: &Visit) -> Vec<ClientEndpoint> {
    let endpoint =
        |ClientListenerInfo { name, host, port, protocol, mechanisms }: &ClientListenerInfo| ClientEndpoint {
            listener: name.clone(),
            bootstrap_server: match host {
                Some(host) if host.contains(':') => format!("[{host}]:{port}"),
                host => format!("{}:{port}", host.as_ref().unwrap_or(&visit.host)),
            },
            security_protocol: protocol,
            sasl_mechanisms: mechanisms.clone(),
        };
    visit.console.node.listeners.iter().map(endpoint).collect()
}

impl ClientEndpoint {
    /// A mechanism with passwords if there is one.
    fn mechanism(&self) -> Option<&'static str> {
        let preferred = ["SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"]
            .into_iter()
            .find(|name| self.sasl_mechanisms.contains(name));
        preferred.or(self.sasl_mechanisms.first().copied())
    }

    /// Properties for librdkafka or for Java, other than the bootstrap server. Capitals stand for the user's values.
    fn security(&self, is_java: bool) -> Vec<(&'static str, String)> {
        let mut properties = Vec::new();
        let mut add = |name, value: &str| properties.push((name, value.to_owned()));
        if self.security_protocol != "PLAINTEXT" {
            add("security.protocol", self.security_protocol);
        }

        if self.security_protocol.ends_with("SSL") {
            if is_java {
                add("ssl.truststore.type", "PEM");
                add("ssl.truststore.location", "CA_FILE");
            } else {
                add("ssl.ca.location", "CA_FILE");
            }
        }

        let Some(mechanism) = self.mechanism() else { return properties };
        add("sasl.mechanism", mechanism);
        let module = match mechanism {
            "PLAIN" => "plain.PlainLoginModule",
            "SCRAM-SHA-256" | "SCRAM-SHA-512" => "scram.ScramLoginModule",
            _ => return properties,
        };
        if is_java {
            let login = "required username=\"USER\" password=\"PASSWORD\";";
            add("sasl.jaas.config", &format!("org.apache.kafka.common.security.{module} {login}"));
        } else {
            add("sasl.username", "USER");
            add("sasl.password", "PASSWORD");
        }
        properties
    }

    /// A command that produces one record.
    pub(super) fn produce_command(&self, topic: &str) -> String {
        let command = ShellCommand::new("echo hello | klamm console-producer")
            .option("--bootstrap-server", &self.bootstrap_server)
            .option("--topic", topic);
        let properties = self.security(true).into_iter();
        properties
            .fold(command, |command, (name, value)| {
                command.option("--command-property", format!("{name}={value}"))
            })
            .to_string()
    }

    /// kcat with the options that connect it.
    pub(super) fn kcat(&self) -> ShellCommand {
        let command = ShellCommand::new("kcat").option("-b", &self.bootstrap_server);
        self.security(false)
            .into_iter()
            .fold(command, |command, (name, value)| command.option("-X", format!("{name}={value}")))
    }

    fn snippets(&self) -> [(&'static str, String); 4] {
        let properties = |is_java| {
            [("bootstrap.servers", self.bootstrap_server.clone())].into_iter().chain(self.security(is_java))
        };
        let json_object = |indent: &str| {
            let members = properties(false)
                .map(|(name, value)| format!("{indent}\"{name}\": {},\n", serde_json::Value::from(value)));
            format!("{{\n{}}}", members.collect::<String>())
        };

        [
            ("kcat", format!("{} -L", self.kcat())),
            (
                "Java and Kafka's tools",
                properties(true)
                    .map(|(name, value)| format!("{name}={value}"))
                    .collect::<Vec<_>>()
                    .join("\n"),
            ),
            (
                "Python",
                format!(
                    "from confluent_kafka import Producer\n\nproducer = Producer({})",
                    json_object("    ")
                ),
            ),
            (
                "Node.js",
                format!(
                    "import {{ KafkaJS }} from \"@confluentinc/kafka-javascript\"\n\nconst producer = new KafkaJS.Kafka().producer({})",
                    json_object("  ")
                ),
            ),
        ]
    }
}

pub(super) fn instructions(endpoints: &[ClientEndpoint]) -> Html {
    html! {
        @for endpoint in endpoints {
            (card(&format!("Connect to listener {}", endpoint.listener), &html! {
                div.body {
                    (snippet("the bootstrap server", &endpoint.bootstrap_server))
                    div {
                        @for (client, text) in endpoint.snippets() {
                            details { summary { (client) } (snippet(&format!("the settings for {client}"), &text)) }
                        }
                    }
                }
            }))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_quote_their_words() {
        let endpoint = ClientEndpoint {
            listener: "A".to_owned(),
            bootstrap_server: "a$(b):1".to_owned(),
            security_protocol: "SASL_PLAINTEXT",
            sasl_mechanisms: vec!["OAUTHBEARER", "PLAIN"],
        };
        let kcat = "kcat -b 'a$(b):1' -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X sasl.username=USER -X sasl.password=PASSWORD";
        assert_eq!(endpoint.kcat().to_string(), kcat);
        assert!(
            endpoint
                .produce_command("t")
                .ends_with("PlainLoginModule required username=\"USER\" password=\"PASSWORD\";'")
        );
    }
}
