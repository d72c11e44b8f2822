// Record batches.

package main

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/snappy/xerial"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Attributes of a batch.
const (
	gzipCodec, snappyCodec, lz4Codec, zstdCodec = 1, 2, 3, 4
	codecBits                                   = 7
	appendTimeBit                               = 8
	transactionalBit                            = 16
	controlBit                                  = 32
)

// Positions in a batch.
const lengthAt, lengthEnd, checksumAt, checksumEnd, headerEnd = 8, 12, 17, 21, 61

var (
	castagnoli    = crc32.MakeTable(crc32.Castagnoli)
	zstdWriter, _ = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest))
	zstdReader, _ = zstd.NewReader(nil)
	gzipReaders   = sync.Pool{New: func() any { return new(gzip.Reader) }}
)

type record struct {
	offset, timestamp int64
	key, value        []byte
	headers           []kmsg.Header
}

type batch struct {
	kmsg.RecordBatch
	records   []record
	isCorrupt bool
}

func (b *batch) lastOffset() int64 { return b.FirstOffset + int64(b.LastOffsetDelta) }
func (b *batch) isControl() bool   { return b.Attributes&controlBit != 0 }

// newBatch returns an uncompressed batch without a producer.
func newBatch(records ...record) *batch {
	b := &batch{
		records:              records,
		PartitionLeaderEpoch: -1, Magic: 2, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		NumRecords: int32(len(records)), LastOffsetDelta: int32(len(records) - 1), FirstTimestamp: records[0].timestamp, MaxTimestamp: -1,
	}
	for _, r := range records {
		b.MaxTimestamp = max(b.MaxTimestamp, r.timestamp)
	}
	return b
}

func (b *batch) encode() []byte {
	var body []byte
	for i, r := range b.records {
		wire := kmsg.Record{TimestampDelta64: r.timestamp - b.FirstTimestamp, OffsetDelta: int32(i), Key: r.key, Value: r.value, Headers: r.headers}
		withoutLength := wire.AppendTo(nil)[1:]
		body = append(binary.AppendVarint(body, int64(len(withoutLength))), withoutLength...)
	}
	b.Records = compress(b.Attributes&codecBits, body)
	b.Length = int32(headerEnd - lengthEnd + len(b.Records))
	encoded := b.AppendTo(nil)
	if !b.isCorrupt {
		binary.BigEndian.PutUint32(encoded[checksumAt:], crc32.Checksum(encoded[checksumEnd:], castagnoli))
	}
	return encoded
}

func compress(codec int16, body []byte) []byte {
	var buffer bytes.Buffer
	var writer io.WriteCloser
	switch codec {
	case gzipCodec:
		writer, _ = gzip.NewWriterLevel(&buffer, gzip.StatelessCompression)
	case snappyCodec:
		return snappy.Encode(nil, body)
	case lz4Codec:
		frames := lz4.NewWriter(&buffer)
		must(frames.Apply(lz4.BlockSizeOption(lz4.Block64Kb)))
		writer = frames
	case zstdCodec:
		return zstdWriter.EncodeAll(body, nil)
	default:
		return body
	}
	writer.Write(body)
	must(writer.Close())
	return buffer.Bytes()
}

func decompress(codec int16, body []byte) ([]byte, error) {
	switch codec {
	case gzipCodec:
		reader := gzipReaders.Get().(*gzip.Reader)
		defer gzipReaders.Put(reader)
		if err := reader.Reset(bytes.NewReader(body)); err != nil {
			return nil, err
		}
		return io.ReadAll(reader)
	case snappyCodec:
		return xerial.Decode(body)
	case lz4Codec:
		return io.ReadAll(lz4.NewReader(bytes.NewReader(body)))
	case zstdCodec:
		return zstdReader.DecodeAll(body, nil)
	}
	return body, nil
}

// decodeBatches returns the whole batches. A response may end with a part of one.
func decodeBatches(raw []byte) (batches []*batch) {
	for len(raw) >= headerEnd {
		size := lengthEnd + int(binary.BigEndian.Uint32(raw[lengthAt:]))
		if size > len(raw) || size < headerEnd {
			break
		}
		b := &batch{}
		b.isCorrupt = b.ReadFrom(raw[:size]) != nil || b.Magic != 2 || !b.decodeRecords() ||
			uint32(b.CRC) != crc32.Checksum(raw[checksumEnd:size], castagnoli)
		batches, raw = append(batches, b), raw[size:]
	}
	return batches
}

func (b *batch) decodeRecords() bool {
	body, err := decompress(b.Attributes&codecBits, b.Records)
	for err == nil && len(body) > 0 {
		length, used := binary.Varint(body)
		end, wire := used+int(length), kmsg.Record{}
		if length <= 0 || end > len(body) || wire.ReadFrom(body[:end]) != nil {
			return false
		}
		r := record{b.FirstOffset + int64(wire.OffsetDelta), b.FirstTimestamp + wire.TimestampDelta64, wire.Key, wire.Value, wire.Headers}
		if b.Attributes&appendTimeBit != 0 {
			r.timestamp = b.MaxTimestamp
		}
		b.records, body = append(b.records, r), body[end:]
	}
	return err == nil && len(b.records) == int(b.NumRecords)
}

// abortedBatches tells which batches a read_committed consumer skips, by the algorithm of the Java consumer.
func abortedBatches(batches []*batch, transactions []kmsg.FetchResponseTopicPartitionAbortedTransaction) []bool {
	skipped, isOpen, hasBegun := make([]bool, len(batches)), map[int64]bool{}, make([]bool, len(transactions))
	for i, b := range batches {
		for j, transaction := range transactions {
			if !hasBegun[j] && transaction.FirstOffset <= b.lastOffset() {
				hasBegun[j], isOpen[transaction.ProducerID] = true, true
			}
		}
		if isAbortMarker := b.isControl() && len(b.records) > 0 && b.records[0].key[3] == 0; isAbortMarker {
			delete(isOpen, b.ProducerID)
		}
		skipped[i] = !b.isControl() && b.Attributes&transactionalBit != 0 && isOpen[b.ProducerID]
	}
	return skipped
}

func (b *batch) oldestTimestamp() int64 {
	oldest := b.MaxTimestamp
	for _, r := range b.records {
		oldest = min(oldest, r.timestamp)
	}
	return oldest
}
