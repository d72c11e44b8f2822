package klamm

import (
	"encoding/json"
	"net/url"
	"time"
)

// Header is a header of a record. A nil value is null.
type Header struct {
	Name  string
	Value []byte
}

// Record is a record in a topic. A nil key or value is null.
type Record struct {
	Partition  int32
	Offset     int64
	Time       time.Time
	Key, Value []byte
	Headers    []Header
}

// NewRecord is a record to write. A nil key or value is null.
type NewRecord struct {
	Key, Value []byte
	Headers    []Header
	// Partition is by default that of the key, as Java's producer chooses it.
	Partition *int32
	// Time is by default that of the cluster's clock.
	Time time.Time
}

// data is a key, value or header in JSON: null, a string, or an object with base64.
type data []byte

type encoded struct {
	Base64 []byte `json:"base64"`
}

func (bytes data) MarshalJSON() ([]byte, error) {
	if bytes == nil {
		return []byte("null"), nil
	}
	return json.Marshal(encoded{bytes})
}

func (bytes *data) UnmarshalJSON(text []byte) error {
	if text[0] == '"' {
		var value string
		err := json.Unmarshal(text, &value)
		*bytes = data(value)
		return err
	}
	var value encoded
	err := json.Unmarshal(text, &value)
	*bytes = value.Base64
	return err
}

func recordsOf(topic string) string { return "/topics/" + url.PathEscape(topic) + "/records" }

// Records returns the records that a read_committed consumer gets, by partition and offset.
func (cluster *Cluster) Records(topic string) []Record {
	cluster.test.Helper()
	var lines []struct {
		Partition    int32
		Offset, Time int64
		Key, Value   data
		Headers      [][2]data
	}
	cluster.ask("GET", recordsOf(topic), nil, &lines)
	records := make([]Record, len(lines))
	for i, line := range lines {
		records[i] = Record{Partition: line.Partition, Offset: line.Offset, Time: time.UnixMilli(line.Time), Key: line.Key, Value: line.Value}
		for _, header := range line.Headers {
			records[i].Headers = append(records[i].Headers, Header{Name: string(header[0]), Value: header[1]})
		}
	}
	return records
}

// Produce appends records to a topic that exists, and returns when they are acknowledged.
func (cluster *Cluster) Produce(topic string, records ...NewRecord) {
	cluster.test.Helper()
	lines := make([]map[string]any, len(records))
	for i, record := range records {
		headers := make([][2]any, len(record.Headers))
		for j, header := range record.Headers {
			headers[j] = [2]any{header.Name, data(header.Value)}
		}
		lines[i] = map[string]any{"key": data(record.Key), "value": data(record.Value), "headers": headers, "partition": record.Partition}
		if !record.Time.IsZero() {
			lines[i]["time"] = record.Time.UnixMilli()
		}
	}
	cluster.ask("POST", recordsOf(topic), map[string]any{"records": lines}, nil)
}
