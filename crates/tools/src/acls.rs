//! `kafka-acls.sh`: lists, adds and removes access control entries.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::{self, Write as _};

use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;

use super::options::{ConnectAny, join};
use super::{Output, Tool};
use klamm_base::process::streams;
use klamm_client::admin::access::{self, ANY, AclPreset};
use klamm_client::admin::users::Users;
use klamm_client::cluster::Cluster;
use klamm_client::failure::Failure;
use klamm_client::text;
use klamm_command::warn;
use klamm_security::acl::{self, AclParts, CLUSTER, Operation, Permission, ResourceType, WILDCARD};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
enum PatternType {
    Any = 1,
    Match = 2,
    Literal = 3,
    Prefixed = 4,
}

/// A resource, or a filter for some.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Resource {
    kind: ResourceType,
    name: String,
    pattern: PatternType,
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, name, .. } = self;
        let pattern = format!("{:?}", self.pattern).to_uppercase();
        write!(f, "ResourcePattern(resourceType={kind}, name={name}, patternType={pattern})")
    }
}

/// Access control entry, without its resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct AccessEntry {
    principal: String,
    host: String,
    operation: Operation,
    permission: Permission,
}

impl fmt::Display for AccessEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { principal, host, operation, permission } = self;
        write!(f, "(principal={principal}, host={host}, operation={operation}, permissionType={permission})")
    }
}

type Acls = BTreeMap<Resource, BTreeSet<AccessEntry>>;

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("action").required(true).args(["list", "add", "remove"]))]
pub(crate) struct Options {
    #[command(flatten)]
    connect: ConnectAny,
    /// List the ACLs of all resources, or of the given ones
    #[arg(long, conflicts_with_all = ["producer", "consumer", "allow_principal", "deny_principal"])]
    list: bool,
    /// Add ACLs
    #[arg(long)]
    add: bool,
    /// Remove ACLs; without principals, all ACLs of the resource
    #[arg(long)]
    remove: bool,
    /// A topic, or '*' for all; repeatable
    #[arg(long)]
    topic: Vec<String>,
    /// A group, or '*' for all; repeatable
    #[arg(long)]
    group: Vec<String>,
    /// The cluster
    #[arg(long)]
    cluster: bool,
    /// A transactional id, or '*' for all; repeatable
    #[arg(long, value_name = "ID")]
    transactional_id: Vec<String>,
    /// A delegation token, or '*' for all; repeatable
    #[arg(long, value_name = "ID")]
    delegation_token: Vec<String>,
    /// A user for whom others may create tokens; repeatable
    #[arg(long, value_name = "TYPE:NAME")]
    user_principal: Vec<String>,
    /// Pattern type of the names: literal or prefixed; any and match are for --list and --remove
    #[arg(long, value_name = "TYPE", value_enum, ignore_case = true, default_value = "literal")]
    resource_pattern_type: PatternType,
    /// Operation that is allowed or denied: Read, Write, Describe, …; repeatable [default: All]
    #[arg(long, conflicts_with = "list")]
    operation: Vec<String>,
    /// Allowed principal, such as User:alice or 'User:*'; repeatable
    #[arg(long, value_name = "TYPE:NAME")]
    allow_principal: Vec<String>,
    /// Denied principal; repeatable
    #[arg(long, value_name = "TYPE:NAME")]
    deny_principal: Vec<String>,
    /// Host from which access is allowed; repeatable [default: all]
    #[arg(long, value_name = "ADDRESS", requires = "allow_principal", conflicts_with = "list")]
    allow_host: Vec<String>,
    /// Host from which access is denied; repeatable [default: all]
    #[arg(long, value_name = "ADDRESS", requires = "deny_principal", conflicts_with = "list")]
    deny_host: Vec<String>,
    /// List only the ACLs of a principal; repeatable
    #[arg(long, value_name = "TYPE:NAME", requires = "list")]
    principal: Vec<String>,
    /// All operations that a producer needs for the topic
    #[arg(long, requires = "topic", conflicts_with_all = ["operation", "deny_principal", "deny_host"])]
    producer: bool,
    /// Also the operation that an idempotent producer needs
    #[arg(long, requires = "producer")]
    idempotent: bool,
    /// All operations that a consumer needs for the topic and the group
    #[arg(long, requires_all = ["topic", "group"], conflicts_with_all = ["operation", "deny_principal", "deny_host"])]
    consumer: bool,
    /// Do not prompt before removing ACLs
    #[arg(long)]
    force: bool,
}

impl Tool for Options {
    /// Prints errors to standard output, as Kafka's script does.
    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        match self.act(output).await {
            Err(failure @ (Failure::Io { .. } | Failure::Usage(_))) => Err(failure),
            Err(failure) => {
                writeln!(output, "Error while executing ACL command: {failure}")?;
                Err(Failure::Reported(1))
            }
            Ok(()) => Ok(()),
        }
    }
}

impl Options {
    async fn act(&self, output: Output<'_>) -> Result<(), Failure> {
        if self.cluster && self.resource_pattern_type == PatternType::Prefixed {
            return Err(Failure::Usage("--cluster cannot be prefixed: use a separate command".to_owned()));
        }
        // Without a principal --remove deletes every entry of the resource, whatever its operation.
        let has_operations = !self.operation.is_empty() || self.producer || self.consumer;
        if self.remove && has_operations && self.allow_principal.is_empty() && self.deny_principal.is_empty()
        {
            let text = "removing some operations needs --allow-principal or --deny-principal; to remove all entries, name only the resource";
            return Err(Failure::Usage(text.to_owned()));
        }

        let resources = self.resources();
        if self.list {
            let cluster = self.connect.open().await?;
            return self.list(&cluster, &resources, output).await;
        }

        if resources.is_empty() {
            let text = "name a resource: --topic, --group, --cluster, --transactional-id, --delegation-token or --user-principal";
            return Err(Failure::Usage(text.to_owned()));
        }
        let acls = self.acls(resources)?;
        let is_filter = matches!(self.resource_pattern_type, PatternType::Any | PatternType::Match);
        if self.add && is_filter {
            return Err(Failure::Usage("--add takes the pattern types literal and prefixed".to_owned()));
        }
        if self.add && acls.values().any(BTreeSet::is_empty) {
            return Err(Failure::Usage("--add needs --allow-principal or --deny-principal".to_owned()));
        }

        let cluster = self.connect.open().await?;
        if self.add {
            let users = Users::of(&cluster).await;
            for principal in self.allow_principal.iter().chain(&self.deny_principal) {
                if let Some(warning) = users.principal_warning(principal.trim()) {
                    warn(&warning);
                }
            }
        }

        for (resource, entries) in acls {
            if self.add {
                add(&cluster, &resource, entries, output).await?;
            } else if self.is_confirmed(&resource, &entries, output)? {
                remove(&cluster, &resource, &entries).await?;
            }
        }
        Ok(())
    }

    fn resources(&self) -> BTreeSet<Resource> {
        let pattern = self.resource_pattern_type;
        let named = [
            (ResourceType::Topic, &self.topic),
            (ResourceType::Group, &self.group),
            (ResourceType::TransactionalId, &self.transactional_id),
            (ResourceType::DelegationToken, &self.delegation_token),
            (ResourceType::User, &self.user_principal),
        ];
        let named = named.into_iter().flat_map(|(kind, names)| {
            names.iter().map(move |name| Resource { kind, name: name.trim().to_owned(), pattern })
        });
        let has_cluster = self.cluster || self.idempotent;
        named.chain(has_cluster.then(cluster_resource)).collect()
    }

    /// The entries for each resource.
    fn acls(&self, resources: BTreeSet<Resource>) -> Result<Acls, Failure> {
        use Operation as O;
        let mut acls = Acls::new();
        if !self.producer && !self.consumer {
            let all = [O::All.name().to_owned()];
            let names = if self.operation.is_empty() { &all[..] } else { &self.operation };
            let operations = names.iter().map(|name| operation(name)).collect::<Result<Vec<_>, _>>()?;
            for resource in resources {
                let supported = resource.kind.operations();
                if let Some(wrong) = operations.iter().find(|op| **op != O::All && !supported.contains(op)) {
                    return Err(Failure::Usage(format!(
                        "{wrong} is not an operation on {}: expected ALL, {}",
                        resource.kind,
                        join(supported, ", ")
                    )));
                }
                acls.insert(resource, self.entries(&operations)?);
            }
            return Ok(acls);
        }

        for resource in resources {
            let mut operations = Vec::new();
            if self.producer {
                operations.extend_from_slice(AclPreset::Producer.operations(resource.kind));
            }
            if self.consumer {
                operations.extend_from_slice(AclPreset::Consumer.operations(resource.kind));
            }
            if self.idempotent && resource.kind == ResourceType::Cluster {
                operations.push(O::IdempotentWrite);
            }

            if operations.is_empty() {
                writeln!(
                    streams::stderr(),
                    "Warning: --producer and --consumer have no entries for {resource}"
                )?;
                continue;
            }
            acls.insert(resource, self.entries(&operations)?);
        }
        Ok(acls)
    }

    fn entries(&self, operations: &[Operation]) -> Result<BTreeSet<AccessEntry>, Failure> {
        let mut entries = BTreeSet::new();
        for (permission, principals, hosts) in [
            (Permission::Allow, &self.allow_principal, &self.allow_host),
            (Permission::Deny, &self.deny_principal, &self.deny_host),
        ] {
            let everywhere = [WILDCARD.to_owned()];
            let hosts = if hosts.is_empty() { &everywhere[..] } else { hosts };
            for principal in principals {
                let principal = principal.trim();
                if !principal.contains(':') {
                    return Err(Failure::Usage(format!(
                        "invalid principal {principal}: expected TYPE:NAME, as in User:alice"
                    )));
                }

                for host in hosts {
                    for &operation in operations {
                        entries.insert(AccessEntry {
                            principal: principal.to_owned(),
                            host: host.trim().to_owned(),
                            operation,
                            permission,
                        });
                    }
                }
            }
        }
        Ok(entries)
    }

    async fn list(
        &self,
        cluster: &Cluster,
        resources: &BTreeSet<Resource>,
        output: Output<'_>,
    ) -> Result<(), Failure> {
        let mut acls = Acls::new();
        if resources.is_empty() {
            acls.extend(find(cluster, None).await?);
        }
        for resource in resources {
            acls.extend(find(cluster, Some(resource)).await?);
        }
        if self.principal.is_empty() {
            return print(&acls, output);
        }
        for principal in &self.principal {
            writeln!(output, "ACLs for principal `{principal}`")?;
            let mut own = acls.clone();
            own.values_mut().for_each(|entries| entries.retain(|entry| entry.principal == *principal));
            own.retain(|_, entries| !entries.is_empty());
            print(&own, output)?;
        }
        Ok(())
    }

    fn is_confirmed(
        &self,
        resource: &Resource,
        entries: &BTreeSet<AccessEntry>,
        output: Output<'_>,
    ) -> Result<bool, Failure> {
        if self.force {
            return Ok(true);
        }
        if entries.is_empty() {
            writeln!(
                output,
                "Are you sure you want to delete all ACLs for resource filter `{resource}`? (y/n)"
            )?;
        } else {
            writeln!(
                output,
                "Are you sure you want to remove ACLs: \n {} \n from resource filter `{resource}`? (y/n)",
                tabbed(entries)
            )?;
        }
        output.flush()?;
        let mut answer = String::new();
        io::stdin().read_line(&mut answer)?;
        Ok(answer.trim().eq_ignore_ascii_case("y"))
    }
}

fn cluster_resource() -> Resource {
    Resource { kind: ResourceType::Cluster, name: CLUSTER.to_owned(), pattern: PatternType::Literal }
}

/// The operation in `ClusterAction`, `CLUSTER_ACTION` or `clusteraction`.
fn operation(name: &str) -> Result<Operation, Failure> {
    let plain = |name: &str| name.trim().replace('_', "").to_lowercase();
    let found = Operation::ALL.iter().find(|operation| plain(operation.name()) == plain(name));
    found.copied().ok_or_else(|| {
        Failure::Usage(format!("unknown operation {name}: expected one of {}", join(Operation::ALL, ", ")))
    })
}

fn tabbed(entries: &BTreeSet<AccessEntry>) -> String {
    join(entries.iter().map(|entry| format!("\t{entry}")), "\n")
}

fn print(acls: &Acls, output: Output<'_>) -> Result<(), Failure> {
    for (resource, entries) in acls {
        writeln!(output, "Current ACLs for resource `{resource}`:\n{}\n", tabbed(entries))?;
    }
    Ok(())
}

/// Finds the ACLs of resources, or all.
async fn find(cluster: &Cluster, resource: Option<&Resource>) -> Result<Acls, Failure> {
    let filter = resource.map(|resource| (resource.kind, &*resource.name, resource.pattern as i8));
    let mut acls = Acls::new();
    for described in access::acls(cluster, filter).await? {
        let kind = ResourceType::from_code(described.resource_type);
        let pattern = if described.pattern_type == PatternType::Prefixed as i8 {
            PatternType::Prefixed
        } else {
            PatternType::Literal
        };

        let Some(kind) = kind else { continue };
        let entries = described.acls.iter().filter_map(|acl| {
            Some(AccessEntry {
                principal: acl.principal.to_string(),
                host: acl.host.to_string(),
                operation: Operation::from_code(acl.operation)?,
                permission: Permission::from_code(acl.permission_type)?,
            })
        });
        acls.insert(Resource { kind, name: described.resource_name.to_string(), pattern }, entries.collect());
    }
    Ok(acls)
}

async fn add(
    cluster: &Cluster,
    resource: &Resource,
    mut entries: BTreeSet<AccessEntry>,
    output: Output<'_>,
) -> Result<(), Failure> {
    let existing = find(cluster, Some(resource)).await?.remove(resource).unwrap_or_default();
    for entry in entries.intersection(&existing) {
        writeln!(output, "Acl (pattern={resource}, entry={entry}) already exists.")?;
    }
    entries.retain(|entry| !existing.contains(entry));
    if entries.is_empty() {
        return Ok(());
    }
    writeln!(output, "Adding ACLs for resource `{resource}`: \n {} \n", tabbed(&entries))?;
    let pattern_type = acl::PatternType::from_code(resource.pattern as i8)
        .ok_or_else(|| Failure::Usage("--add needs a literal or prefixed pattern".to_owned()))?;
    let acls = entries.into_iter().map(|AccessEntry { principal, host, operation, permission }| AclParts {
        resource_type: resource.kind,
        pattern_type,
        resource: resource.name.clone(),
        principal,
        host,
        operation,
        permission,
    });
    access::create_acls(cluster, &acls.collect::<Vec<_>>()).await
}

/// Removes entries, or all of the resource where there are none.
async fn remove(
    cluster: &Cluster,
    resource: &Resource,
    entries: &BTreeSet<AccessEntry>,
) -> Result<(), Failure> {
    let filter = |entry: Option<&AccessEntry>| {
        DeleteAclsFilter::default()
            .with_resource_type_filter(resource.kind.code())
            .with_resource_name_filter(Some(text(&resource.name)))
            .with_pattern_type_filter(resource.pattern as i8)
            .with_principal_filter(entry.map(|entry| text(&entry.principal)))
            .with_host_filter(entry.map(|entry| text(&entry.host)))
            .with_operation(entry.map_or(ANY, |entry| entry.operation.code()))
            .with_permission_type(entry.map_or(ANY, |entry| entry.permission.code()))
    };
    let filters = if entries.is_empty() {
        vec![filter(None)]
    } else {
        entries.iter().map(|entry| filter(Some(entry))).collect()
    };
    access::delete_acls(cluster, filters).await
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use clap::{Args as _, Command, FromArgMatches as _};

    use super::*;

    fn acls(line: &str) -> Result<String, Failure> {
        let words = ["kafka-acls", "--bootstrap-server", "a:1", "--add"].into_iter().chain(line.split(' '));
        let matches = Options::augment_args(Command::new("kafka-acls")).get_matches_from(words);
        let options = Options::from_arg_matches(&matches).unwrap();
        let acls = options.acls(options.resources())?;
        let line = |(resource, entries): (&Resource, &BTreeSet<AccessEntry>)| {
            let entries = entries
                .iter()
                .map(|e| format!("{} {} {} {}", e.permission, e.principal, e.operation, e.host));
            format!("{} {}: {}", resource.kind, resource.name, join(entries, ", "))
        };
        Ok(join(acls.iter().map(line), "; "))
    }

    #[test]
    fn options_become_entries() {
        for (line, expected) in [
            (
                "--topic t --operation Read --operation write --allow-principal User:a --deny-principal User:b",
                "TOPIC t: ALLOW User:a READ *, ALLOW User:a WRITE *, DENY User:b READ *, DENY User:b WRITE *",
            ),
            (
                "--cluster --allow-principal User:a --allow-host ::1",
                "CLUSTER kafka-cluster: ALLOW User:a ALL ::1",
            ),
            (
                "--topic t --producer --idempotent --allow-principal User:a",
                "TOPIC t: ALLOW User:a WRITE *, ALLOW User:a CREATE *, ALLOW User:a DESCRIBE *; CLUSTER kafka-cluster: ALLOW User:a IDEMPOTENT_WRITE *",
            ),
            (
                "--topic t --group g --consumer --allow-principal User:a",
                "TOPIC t: ALLOW User:a READ *, ALLOW User:a DESCRIBE *; GROUP g: ALLOW User:a READ *",
            ),
        ] {
            assert_eq!(acls(line).unwrap(), expected, "{line}");
        }
        for wrong in [
            "--topic t --operation Fly --allow-principal User:a",
            "--topic t --operation ClusterAction --allow-principal User:a",
            "--topic t --allow-principal a",
        ] {
            assert!(acls(wrong).is_err(), "{wrong}");
        }
    }
}
