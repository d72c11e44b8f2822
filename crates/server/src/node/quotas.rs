//! Client quotas of this node, which follow the metadata (`ClientQuotaMetadataManager`).

use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::quota::connections::AddressRates;
use crate::quota::{NodeQuotas, QuotaKind, QuotaLimits, QuotaSubject, QuotaSubjectName, SampleWindows};
use klamm_base::types::Offset;
use klamm_config::BrokerConfig;
use klamm_metadata::image::{ClientQuotaEntity, ClientQuotasImage, MetadataDelta};
use klamm_metadata::{ImageListener, MetadataHandle, MetadataImage};

/// Key of an address's quota.
const CONNECTION_CREATION_RATE: &str = "connection_creation_rate";

/// Opens the quotas, which follow the metadata from then on.
pub(crate) fn open(metadata: &MetadataHandle, config: &BrokerConfig) -> Arc<NodeQuotas> {
    let quotas = Arc::new(NodeQuotas::new(
        SampleWindows::new(config.quota_window_num, config.quota_window_size_seconds),
        SampleWindows::new(config.controller_quota_window_num, config.controller_quota_window_size_seconds),
    ));

    let listener = Arc::new(QuotaListener { quotas: Arc::clone(&quotas), offset: Mutex::new(Offset::MIN) });
    // The listener is registered first, so that no change is missed.
    metadata.listen(Arc::clone(&listener) as Arc<dyn ImageListener>);
    listener.follow(&metadata.image());
    quotas
}

/// Passes on quota changes.
struct QuotaListener {
    quotas: Arc<NodeQuotas>,
    /// Offset of the newest applied image: an older one may arrive late.
    offset: Mutex<Offset>,
}

impl QuotaListener {
    fn follow(&self, image: &MetadataImage) {
        let mut offset = self.offset.lock();
        if image.offset > *offset {
            *offset = image.offset;
            follow(&self.quotas, &image.quotas);
        }
    }
}

impl ImageListener for QuotaListener {
    fn on_image(&self, _: &MetadataImage, new: &Arc<MetadataImage>, delta: &MetadataDelta) {
        if delta.quotas() {
            self.follow(new);
        }
    }
}

/// Applies the quotas of a metadata image.
fn follow(quotas: &Arc<NodeQuotas>, image: &ClientQuotasImage) {
    for kind in QuotaKind::ALL {
        quotas.clients.set_limits(kind, limits(image, kind));
    }

    let (rates, names) = address_rates(image);
    let version = quotas.set_addresses(rates.clone());
    if !names.is_empty() {
        tokio::spawn(resolve_hosts(Arc::clone(quotas), version, rates, names));
    }
}

/// Collects the quotas of one kind for users and client ids.
fn limits(image: &ClientQuotasImage, kind: QuotaKind) -> QuotaLimits {
    let mut limits = QuotaLimits::default();
    for (entity, mut values) in image.iter() {
        if entity.contains_key("ip") {
            continue;
        }
        if let Some((_, quota)) = values.find(|(key, _)| QuotaKind::of_key(key) == Some(kind)) {
            limits.insert(client_entity(entity), quota);
        }
    }
    limits
}

fn client_entity(entity: &ClientQuotaEntity) -> QuotaSubject {
    let name = |kind| entity.get(kind).map(|name| QuotaSubjectName::from(name.as_deref()));
    QuotaSubject { user: name("user"), client_id: name("client-id") }
}

/// Quotas of addresses, and those of host names that have to be resolved.
fn address_rates(image: &ClientQuotasImage) -> (AddressRates, Vec<(String, u32)>) {
    let mut rates = AddressRates::default();
    let mut names = Vec::new();
    for (entity, mut values) in image.iter() {
        let Some(name) = entity.get("ip") else { continue };
        let Some((_, rate)) = values.find(|(key, _)| *key == CONNECTION_CREATION_RATE) else { continue };
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "it is positive and an INT"
        )]
        let rate = rate as u32;

        let Some(name) = name else {
            rates.default = Some(rate);
            continue;
        };
        match name.parse::<IpAddr>() {
            Ok(address) => {
                rates.by_address.insert(address.to_canonical(), rate);
            }
            Err(_) => names.push((name.clone(), rate)),
        }
    }
    (rates, names)
}

/// Resolves the host names and adds their quotas, unless newer quotas were set meanwhile.
async fn resolve_hosts(
    quotas: Arc<NodeQuotas>,
    version: u64,
    mut rates: AddressRates,
    names: Vec<(String, u32)>,
) {
    for (name, rate) in names {
        match tokio::net::lookup_host((name.as_str(), 0)).await {
            // A quota of an address takes precedence over those of its names.
            Ok(mut addresses) => {
                if let Some(address) = addresses.next() {
                    rates.by_address.entry(address.ip().to_canonical()).or_insert(rate);
                }
            }
            Err(error) => tracing::warn!(host = name, %error, "cannot resolve host of quota"),
        }
    }
    quotas.complete_addresses(version, rates);
}
