//! Notes the errors of responses and ACL denials, with their causes and fixes.

use bytes::Bytes;

use super::responses::{ErrorSink, ResponseErrors};
use crate::api::context::RequestContext;
use crate::api::targets::RequestPart;
use klamm_activity::explain::Explanation;
use klamm_activity::explain::request::{Failed, explain, is_denial, is_routine};
use klamm_activity::refusals::RefusalSubject;
use klamm_activity::text;
use klamm_base::error::{self, ErrorCode};
use klamm_base::process::shell::ShellCommand;
use klamm_metadata::{ConfigResource, ResourceType as ConfigType};
use klamm_protocol::header::{RequestHeader, decode_response_header};
use klamm_protocol::messages::Body as _;
use klamm_security::acl::ResourceType;
use klamm_security::authorizer::DecisionReason;
use klamm_security::denials::DeniedAction;

/// Number of errors, and of denials, that are noted of one request.
const NOTED_MAX: u8 = 16;

/// The subject of a request whose response does not name it.
#[derive(Debug, Default)]
pub(in crate::api) struct RequestSubject {
    pub(in crate::api) group: Option<String>,
    pub(in crate::api) transactional_id: Option<String>,
    /// Session or transaction timeout.
    pub(in crate::api) timeout_ms: i32,
}

/// What makes errors the same: the partitions of a topic count once.
#[derive(PartialEq, Eq)]
struct NotedError {
    topic: Option<String>,
    group: Option<String>,
    code: ErrorCode,
}

/// Collector for the errors of one response. Without an error or the request log, it takes no lock and allocates nothing.
pub(in crate::api) struct ErrorRecorder<'a> {
    context: &'a RequestContext,
    subject: &'a RequestSubject,
    /// Denials are noted where they are decided, with the missing ACL, unless no report has those.
    notes_denials: bool,
    noted: Vec<NotedError>,
}

impl<'a> ErrorRecorder<'a> {
    pub(in crate::api) fn new(context: &'a RequestContext, subject: &'a RequestSubject) -> Self {
        Self { context, subject, notes_denials: false, noted: Vec::new() }
    }

    #[cold]
    fn add_error(&mut self, place: RequestPart<'_>, code: ErrorCode, message: Option<&str>) {
        let context = self.context;
        let broker = &context.broker;
        let is_skipped = is_routine(context.api, code) || (is_denial(code) && !self.notes_denials);
        // The broker that forwarded a request notes its errors.
        if is_skipped || self.noted.len() >= NOTED_MAX.into() || context.forwarded || context.is_of_cluster()
        {
            return;
        }

        let image = broker.metadata.image();
        let topic = place.topic_name(&image);
        // Tools look for the registry's topic, which the first schema creates with the settings that it needs.
        if context.api == "Metadata"
            && code == ErrorCode::UnknownTopicOrPartition
            && topic == Some(klamm_registry::TOPIC)
        {
            return;
        }

        let group = place.group.or(self.subject.group.as_deref());
        let error = NotedError { topic: topic.map(text::name), group: group.map(text::name), code };
        if self.noted.contains(&error) {
            return;
        }
        self.noted.push(error);

        let config = broker.metadata.broker_config();
        let overrides = topic.and_then(|name| image.config(&ConfigResource::new(ConfigType::Topic, name)));
        let explanation = explain(&Failed {
            api: context.api,
            code,
            message,
            topic,
            transactional_id: self.subject.transactional_id.as_deref(),
            timeout_ms: self.subject.timeout_ms,
            server: &context.bootstrap_server(),
            partitions: topic.and_then(|name| image.topics.get(name)).map(|topic| topic.partition_count()),
            has_own_size_limit: overrides.is_some_and(|values| values.contains_key("max.message.bytes")),
            creates_topics: config.auto_create_topics_enable,
            session_timeouts_ms: (config.group_min_session_timeout_ms, config.group_max_session_timeout_ms),
            transaction_timeout_ms_max: config.transaction_max_timeout_ms,
        });
        let is_topic_private = !place.has_topic_name();
        context.note_refusal(
            RefusalSubject { topic, group, is_topic_private, ..RefusalSubject::default() },
            &explanation,
        );
    }
}

impl ErrorSink for ErrorRecorder<'_> {
    fn add(&mut self, place: RequestPart<'_>, code: i16, message: Option<&str>) {
        if let Some(trace) = &self.context.trace {
            trace.add_result(place, code);
        }
        if let Some(code) = ErrorCode::try_from_code(code) {
            self.add_error(place, code, message);
        }
    }
}

/// Notes the errors of a response.
pub(in crate::api) fn note<R: ResponseErrors>(
    context: &RequestContext,
    subject: &RequestSubject,
    response: &R::Response,
) {
    R::errors(response, &mut ErrorRecorder::new(context, subject));
}

/// Notes the errors in the controller's response to a forwarded request.
pub(in crate::api) fn note_forwarded<R: ResponseErrors>(
    context: &RequestContext,
    header: &RequestHeader,
    mut frame: Bytes,
) {
    let version = header.api_version;
    if decode_response_header(&mut frame, header.api_key, version).is_err() {
        return;
    }
    let Ok(response) = R::Response::decode(&mut frame, version) else { return };

    // Only brokers are asked for reports, so the denials of a dedicated controller are noted here.
    let metadata = &context.broker.metadata;
    let notes_denials = metadata.leader().is_some_and(|id| !metadata.image().brokers.contains_key(&id));
    let subject = RequestSubject::default();
    R::errors(&response, &mut ErrorRecorder { notes_denials, ..ErrorRecorder::new(context, &subject) });
}

impl RequestContext {
    /// True for requests of nodes, and of their console, registry and lab.
    pub(in crate::api) fn is_of_cluster(&self) -> bool {
        self.connection.is_of_cluster(&self.broker, self.client_id())
    }

    /// Address of this broker for a command.
    fn bootstrap_server(&self) -> String {
        let (host, port) = self.connection.advertised();
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }

    /// Records a refusal for the console and the request log. `resource` has its topic and group.
    fn note_refusal(&self, resource: RefusalSubject<'_>, explanation: &Explanation) {
        let refused = RefusalSubject {
            client_id: self.client_id(),
            host: &self.connection.host().to_string(),
            principal: self.connection.principal().as_str(),
            api: self.api,
            ..resource
        };
        self.broker.note_refusal(&refused, explanation);
        if let Some(trace) = &self.trace {
            trace.explain(explanation, refused.topic.filter(|_| refused.is_topic_private));
        }
    }

    /// Notes a denial. `is_named` is true if the client is known to have sent the name of the resource.
    pub(in crate::api) fn note_denial(&self, action: &DeniedAction, rule: &DecisionReason, is_named: bool) {
        let is_over_limit =
            self.checks.as_ref().is_some_and(|checks| checks.count_denial() >= NOTED_MAX.into());
        if is_over_limit || self.is_of_cluster() {
            return;
        }

        let name = Some(&*action.resource);
        let (code, topic, group) = match action.resource_type {
            ResourceType::Topic => (ErrorCode::TopicAuthorizationFailed, name, None),
            ResourceType::Group => (ErrorCode::GroupAuthorizationFailed, None, name),
            ResourceType::Cluster => (ErrorCode::ClusterAuthorizationFailed, None, None),
            ResourceType::TransactionalId => (ErrorCode::TransactionalIdAuthorizationFailed, None, None),
            ResourceType::DelegationToken | ResourceType::User => {
                (ErrorCode::DelegationTokenAuthorizationFailed, None, None)
            }
        };

        let denying_acl = if let DecisionReason::Acl(acl) = rule { Some(&**acl) } else { None };
        let advice = action.fix(denying_acl);
        let fix = if denying_acl.is_some() {
            format!("Remove or narrow the ACL: the request is {advice}.")
        } else if advice.contains('`') {
            // Backticks delimit commands, so one in a name would change the command that is shown.
            "No command is suggested, as a name contains a backtick.".to_owned()
        } else if let Some(options) = advice.strip_prefix("kafka-acls ") {
            format!(
                "To allow it: `{} {options}`.",
                ShellCommand::new("klamm acls").option("--bootstrap-server", self.bootstrap_server())
            )
        } else {
            format!("There is {advice}.")
        };

        let explanation = Explanation {
            error: error::name(code),
            cause: format!("{action}.").replace('`', "?"),
            fix,
            is_fix_private: denying_acl.is_some(),
        };
        self.note_refusal(
            RefusalSubject { topic, group, is_topic_private: !is_named, ..RefusalSubject::default() },
            &explanation,
        );
    }
}
