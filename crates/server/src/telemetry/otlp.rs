//! Reads the data points of OTLP's MetricsData, a Protocol Buffers message, without building the message, so that a
//! push needs no memory beyond its bytes.
//!
//! Java's client and librdkafka push gauges and sums (KIP-714). Other clients may push histograms and summaries.

use std::borrow::Cow;
use std::fmt;

use bytes::Buf as _;
use prost::encoding::{WireType, decode_key, decode_varint};
use prost::{DecodeError, decode_length_delimiter};

use super::distribution::{
    BUCKETS_READ_MAX, ExplicitHistogram, ExponentialHistogram, PushedHistogram, QUANTILES_MAX,
    QuantileSummary,
};
use klamm_base::varint::from_zigzag;

/// Error for bytes that are not a valid message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MalformedOtlp;

impl fmt::Display for MalformedOtlp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "not OTLP's MetricsData")
    }
}

impl From<DecodeError> for MalformedOtlp {
    fn from(_: DecodeError) -> Self {
        Self
    }
}

/// Value of a data point.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum PointValue {
    /// Current value.
    Gauge(f64),
    /// Sum since the start, or since the last push.
    Sum { value: f64, is_delta: bool, is_monotonic: bool },
    /// Distribution since the start, or since the last push.
    Histogram { buckets: PushedHistogram, is_delta: bool },
    /// Quantiles.
    Summary(QuantileSummary),
}

/// Attribute name and value.
pub(super) type PointAttribute<'a> = (&'a str, Cow<'a, str>);

/// Data point of a metric.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct DataPoint<'a> {
    pub(super) name: &'a str,
    /// Attributes of the client, then of the data point.
    pub(super) attributes: Vec<PointAttribute<'a>>,
    pub(super) value: PointValue,
}

/// Maximum number of attributes per data point. Clients send a few.
const ATTRIBUTES_MAX: usize = 32;

/// Maximum number of data points per push. Clients send some hundred.
const POINTS_MAX: usize = 20_000;

/// `AggregationTemporality.DELTA`.
const DELTA: u64 = 1;

/// Value of a field.
enum ProtobufField<'a> {
    Number(u64),
    /// 64-bit value.
    Fixed(u64),
    Bytes(&'a [u8]),
    /// 32-bit value, which is not used here.
    Short,
}

impl<'a> ProtobufField<'a> {
    fn bytes(&self) -> Result<&'a [u8], MalformedOtlp> {
        match self {
            ProtobufField::Bytes(bytes) => Ok(bytes),
            ProtobufField::Number(_) | ProtobufField::Fixed(_) | ProtobufField::Short => Err(MalformedOtlp),
        }
    }

    fn text(&self) -> Result<&'a str, MalformedOtlp> {
        std::str::from_utf8(self.bytes()?).map_err(|_| MalformedOtlp)
    }

    fn number(&self) -> Result<u64, MalformedOtlp> {
        match self {
            ProtobufField::Number(number) => Ok(*number),
            ProtobufField::Fixed(_) | ProtobufField::Bytes(_) | ProtobufField::Short => Err(MalformedOtlp),
        }
    }

    fn double(&self) -> Result<f64, MalformedOtlp> {
        self.fixed().map(f64::from_bits)
    }

    /// Reads a `sint32`.
    fn zigzag(&self) -> Result<i32, MalformedOtlp> {
        i32::try_from(from_zigzag(self.number()?)).map_err(|_| MalformedOtlp)
    }

    fn fixed(&self) -> Result<u64, MalformedOtlp> {
        match self {
            ProtobufField::Fixed(bits) => Ok(*bits),
            ProtobufField::Number(_) | ProtobufField::Bytes(_) | ProtobufField::Short => Err(MalformedOtlp),
        }
    }
}

/// Calls `visit` with the number and value of each field of a message.
fn for_each_field<'a>(
    message: &'a [u8],
    mut visit: impl FnMut(u32, ProtobufField<'a>) -> Result<(), MalformedOtlp>,
) -> Result<(), MalformedOtlp> {
    let mut rest = message;
    while !rest.is_empty() {
        let (number, wire_type) = decode_key(&mut rest)?;
        let field = match wire_type {
            WireType::Varint => ProtobufField::Number(decode_varint(&mut rest)?),
            WireType::SixtyFourBit => ProtobufField::Fixed(rest.try_get_u64_le().map_err(|_| MalformedOtlp)?),
            WireType::LengthDelimited => {
                let length = decode_length_delimiter(&mut rest)?;
                ProtobufField::Bytes(rest.split_off(..length).ok_or(MalformedOtlp)?)
            }
            WireType::ThirtyTwoBit => {
                rest.try_get_u32_le().map(|_| ProtobufField::Short).map_err(|_| MalformedOtlp)?
            }
            WireType::StartGroup | WireType::EndGroup => return Err(MalformedOtlp),
        };
        visit(number, field)?;
    }
    Ok(())
}

/// Calls `visit` with every data point of a MetricsData message.
///
/// # Errors
/// If the message is invalid. `visit` may have been called for earlier data points.
pub(super) fn read(message: &[u8], visit: &mut dyn FnMut(DataPoint<'_>)) -> Result<(), MalformedOtlp> {
    let mut points = 0;
    let mut visit_up_to_limit = |point: DataPoint<'_>| {
        points += 1;
        if points <= POINTS_MAX {
            visit(point);
        }
    };
    for_each_field(message, |number, field| match number {
        1 => resource_metrics(field.bytes()?, &mut visit_up_to_limit),
        _ => Ok(()),
    })
}

/// Reads a ResourceMetrics: the attributes of the client, and then its metrics.
fn resource_metrics(message: &[u8], visit: &mut dyn FnMut(DataPoint<'_>)) -> Result<(), MalformedOtlp> {
    // The attributes are in `resource.attributes`.
    let mut client_attributes = Vec::new();
    for_each_field(message, |number, field| match number {
        1 => for_each_field(field.bytes()?, |number, field| match number {
            1 => attribute(field.bytes()?, &mut client_attributes),
            _ => Ok(()),
        }),
        _ => Ok(()),
    })?;

    // The metrics are in `scope_metrics.metrics`.
    for_each_field(message, |number, field| match number {
        2 => for_each_field(field.bytes()?, |number, field| match number {
            2 => metric(field.bytes()?, &client_attributes, visit),
            _ => Ok(()),
        }),
        _ => Ok(()),
    })
}

/// Field numbers of the metric types in Metric.
const GAUGE: u32 = 5;
const SUM: u32 = 7;
const HISTOGRAM: u32 = 9;
const EXPONENTIAL_HISTOGRAM: u32 = 10;
const SUMMARY: u32 = 11;

/// Reads a Metric, and calls `visit` with each of its data points.
fn metric<'a>(
    message: &'a [u8],
    client_attributes: &[PointAttribute<'a>],
    visit: &mut dyn FnMut(DataPoint<'_>),
) -> Result<(), MalformedOtlp> {
    let mut name = "";
    let mut data = None;
    for_each_field(message, |number, field| {
        match number {
            1 => name = field.text()?,
            GAUGE | SUM | HISTOGRAM | EXPONENTIAL_HISTOGRAM | SUMMARY => {
                data = Some((number, field.bytes()?));
            }
            _ => {}
        }
        Ok(())
    })?;
    let Some((kind, points)) = data else { return Ok(()) };

    let mut temporality = 0;
    let mut is_monotonic = false;
    if kind != GAUGE && kind != SUMMARY {
        for_each_field(points, |number, field| {
            match number {
                2 => temporality = field.number()?,
                3 => is_monotonic = field.number()? != 0,
                _ => {}
            }
            Ok(())
        })?;
    }
    let is_delta = temporality == DELTA;

    for_each_field(points, |number, field| {
        if number != 1 {
            return Ok(());
        }

        let message = field.bytes()?;
        let mut attributes = client_attributes.to_vec();
        let value = match kind {
            GAUGE => data_point(message, &mut attributes)?.map(PointValue::Gauge),
            SUM => data_point(message, &mut attributes)?.map(|value| PointValue::Sum {
                value,
                is_delta,
                is_monotonic,
            }),
            HISTOGRAM => {
                Some(PointValue::Histogram { buckets: histogram(message, &mut attributes)?, is_delta })
            }
            EXPONENTIAL_HISTOGRAM => {
                Some(PointValue::Histogram { buckets: exponential(message, &mut attributes)?, is_delta })
            }
            _ => Some(PointValue::Summary(summary(message, &mut attributes)?)),
        };
        if let Some(value) = value {
            visit(DataPoint { name, attributes, value });
        }
        Ok(())
    })
}

/// Reads the value of a NumberDataPoint, if it has one.
fn data_point<'a>(
    message: &'a [u8],
    attributes: &mut Vec<PointAttribute<'a>>,
) -> Result<Option<f64>, MalformedOtlp> {
    let mut value = None;
    for_each_field(message, |number, field| {
        match number {
            4 => value = Some(field.double()?),
            #[expect(clippy::cast_precision_loss, reason = "Prometheus has only floats")]
            6 => value = Some(field.fixed()?.cast_signed() as f64),
            7 => attribute(field.bytes()?, attributes)?,
            _ => {}
        }
        Ok(())
    })?;
    Ok(value)
}

/// Reads a HistogramDataPoint.
fn histogram<'a>(
    message: &'a [u8],
    attributes: &mut Vec<PointAttribute<'a>>,
) -> Result<PushedHistogram, MalformedOtlp> {
    let mut count = 0;
    let mut sum = None;
    let mut counts = Vec::new();
    let mut bounds = Vec::new();
    for_each_field(message, |number, field| {
        match number {
            4 => count = field.fixed()?,
            5 => sum = Some(field.double()?),
            6 => repeated_fixed(&field, &mut counts)?,
            7 => repeated_fixed(&field, &mut bounds)?,
            9 => attribute(field.bytes()?, attributes)?,
            _ => {}
        }
        Ok(())
    })?;

    let bounds = bounds.into_iter().map(f64::from_bits).collect();
    let explicit = ExplicitHistogram::new(bounds, counts, count).ok_or(MalformedOtlp)?;
    Ok(PushedHistogram::Explicit { explicit, sum })
}

/// Reads an ExponentialHistogramDataPoint.
fn exponential<'a>(
    message: &'a [u8],
    attributes: &mut Vec<PointAttribute<'a>>,
) -> Result<PushedHistogram, MalformedOtlp> {
    let mut sum = None;
    let mut scale = 0;
    let mut zeros = 0;
    let mut threshold = 0.0;
    let mut positive = ExponentialBuckets::default();
    let mut negative = ExponentialBuckets::default();
    for_each_field(message, |number, field| {
        match number {
            1 => attribute(field.bytes()?, attributes)?,
            5 => sum = Some(field.double()?),
            6 => scale = field.zigzag()?,
            7 => zeros = field.fixed()?,
            8 => positive = exponential_buckets(field.bytes()?)?,
            9 => negative = exponential_buckets(field.bytes()?)?,
            14 => threshold = field.double()?,
            _ => {}
        }
        Ok(())
    })?;

    let exponential = ExponentialHistogram::new(
        scale,
        (zeros, threshold),
        (positive.offset, &positive.counts),
        (negative.offset, &negative.counts),
    )
    .ok_or(MalformedOtlp)?;
    Ok(PushedHistogram::Exponential { exponential, sum })
}

/// The positive or the negative buckets of an ExponentialHistogramDataPoint.
#[derive(Default)]
struct ExponentialBuckets {
    /// Index of the first bucket.
    offset: i32,
    counts: Vec<u64>,
}

fn exponential_buckets(message: &[u8]) -> Result<ExponentialBuckets, MalformedOtlp> {
    let mut buckets = ExponentialBuckets::default();
    for_each_field(message, |number, field| {
        match number {
            1 => buckets.offset = field.zigzag()?,
            2 => repeated_varint(&field, &mut buckets.counts)?,
            _ => {}
        }
        Ok(())
    })?;
    Ok(buckets)
}

/// Reads a SummaryDataPoint.
fn summary<'a>(
    message: &'a [u8],
    attributes: &mut Vec<PointAttribute<'a>>,
) -> Result<QuantileSummary, MalformedOtlp> {
    let mut summary = QuantileSummary::default();
    for_each_field(message, |number, field| {
        match number {
            4 => summary.count = field.fixed()?,
            5 => summary.sum = field.double()?,
            6 => {
                let quantile = value_at_quantile(field.bytes()?)?;
                if summary.quantiles.len() < QUANTILES_MAX {
                    summary.quantiles.push(quantile);
                }
            }
            7 => attribute(field.bytes()?, attributes)?,
            _ => {}
        }
        Ok(())
    })?;

    if !summary.quantiles.iter().all(|(quantile, _)| (0.0..=1.0).contains(quantile)) {
        return Err(MalformedOtlp);
    }
    summary.quantiles.sort_by(|(a, _), (b, _)| a.total_cmp(b));
    summary.quantiles.dedup_by(|(a, _), (b, _)| a == b);
    Ok(summary)
}

/// Reads a ValueAtQuantile: the quantile, and its value.
fn value_at_quantile(message: &[u8]) -> Result<(f64, f64), MalformedOtlp> {
    let mut quantile = 0.0;
    let mut value = 0.0;
    for_each_field(message, |number, field| {
        match number {
            1 => quantile = field.double()?,
            2 => value = field.double()?,
            _ => {}
        }
        Ok(())
    })?;
    Ok((quantile, value))
}

/// Reads repeated varints, packed or one per field.
fn repeated_varint(field: &ProtobufField<'_>, numbers: &mut Vec<u64>) -> Result<(), MalformedOtlp> {
    let ProtobufField::Bytes(mut packed) = *field else { return push_bucket(numbers, field.number()?) };
    while !packed.is_empty() {
        push_bucket(numbers, decode_varint(&mut packed)?)?;
    }
    Ok(())
}

/// Reads repeated 64-bit numbers, packed or one per field.
fn repeated_fixed(field: &ProtobufField<'_>, numbers: &mut Vec<u64>) -> Result<(), MalformedOtlp> {
    let ProtobufField::Bytes(packed) = field else { return push_bucket(numbers, field.fixed()?) };
    let (chunks, []) = packed.as_chunks::<8>() else { return Err(MalformedOtlp) };
    chunks.iter().try_for_each(|bytes| push_bucket(numbers, u64::from_le_bytes(*bytes)))
}

fn push_bucket(numbers: &mut Vec<u64>, number: u64) -> Result<(), MalformedOtlp> {
    if numbers.len() >= BUCKETS_READ_MAX {
        return Err(MalformedOtlp);
    }
    numbers.push(number);
    Ok(())
}

/// Reads a KeyValue with a string, number or boolean.
fn attribute<'a>(message: &'a [u8], attributes: &mut Vec<PointAttribute<'a>>) -> Result<(), MalformedOtlp> {
    let mut key = "";
    let mut value = None;
    for_each_field(message, |number, field| {
        match number {
            1 => key = field.text()?,
            2 => for_each_field(field.bytes()?, |number, field| {
                value = match number {
                    1 => Some(Cow::Borrowed(field.text()?)),
                    2 => Some(Cow::Owned((field.number()? != 0).to_string())),
                    3 => Some(Cow::Owned(field.number()?.cast_signed().to_string())),
                    4 => Some(Cow::Owned(f64::from_bits(field.fixed()?).to_string())),
                    _ => None,
                };
                Ok(())
            })?,
            _ => {}
        }
        Ok(())
    })?;

    if let Some(value) = value
        && !key.is_empty()
        && attributes.len() < ATTRIBUTES_MAX
    {
        attributes.push((key, value));
    }
    Ok(())
}
