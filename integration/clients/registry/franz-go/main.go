// The package sr of franz-go. ../setup describes the arguments.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

var (
	ctx               = context.Background()
	format, bootstrap string
	registry          *sr.Client
)

func main() {
	format, bootstrap = os.Args[2], os.Args[3]
	registry = must(sr.NewClient(sr.URLs(os.Args[4])))
	map[string]func(string, []string){"write": write, "read": read}[os.Args[1]](os.Args[5], os.Args[6:])
}

func ok(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	ok(err)
	return value
}

func text(name string) string {
	return string(must(os.ReadFile(name + "." + format)))
}

// Registers a version, after the schema that it refers to.
func register(topic, version string) (sr.SubjectSchema, error) {
	kind := map[string]sr.SchemaType{"avsc": sr.TypeAvro, "proto": sr.TypeProtobuf, "json": sr.TypeJSON}[format]
	name := "customer." + format
	if kind == sr.TypeAvro {
		name = "shop.Customer"
	}
	customer := must(registry.CreateSchema(ctx, "go-customer", sr.Schema{Type: kind, Schema: text("customer")}))
	references := []sr.SchemaReference{{Name: name, Subject: customer.Subject, Version: customer.Version}}
	return registry.CreateSchema(ctx, topic+"-value", sr.Schema{Type: kind, Schema: text("order-" + version), References: references})
}

// Parses a registered Avro schema with its references.
func avroSchema(schema sr.Schema) *avro.Schema {
	var cache avro.SchemaCache
	for _, reference := range schema.References {
		must(cache.Parse(must(registry.SchemaTextByVersion(ctx, reference.Subject, reference.Version))))
	}
	return must(cache.Parse(schema.Schema))
}

func descriptor(version string) protoreflect.MessageDescriptor {
	var files descriptorpb.FileDescriptorSet
	ok(proto.Unmarshal(must(os.ReadFile("order-"+version+".pb")), &files))
	return must(must(protodesc.NewFiles(&files)).FindDescriptorByName("shop.Order")).(protoreflect.MessageDescriptor)
}

// Returns the options with which a Serde converts between JSON and the payloads of a schema. The program has its own version of the
// schema, as it would have generated code; the package sr leaves the payload to other libraries.
func codec(writer, own sr.Schema, version string) []sr.EncodingOpt {
	encode := func(record []byte) ([]byte, error) { return record, nil }
	decode := encode
	var options []sr.EncodingOpt
	switch writer.Type {
	case sr.TypeAvro:
		schema := must(avro.Resolve(avroSchema(writer), avroSchema(own)))
		encode = func(record []byte) ([]byte, error) {
			var value any
			ok(json.Unmarshal(record, &value))
			return schema.Encode(value)
		}
		decode = func(payload []byte) ([]byte, error) {
			var value any
			must(schema.Decode(payload, &value))
			return json.Marshal(value)
		}
	case sr.TypeProtobuf:
		order := dynamicpb.NewMessage(descriptor(version))
		options = append(options, sr.Index(order.Descriptor().Index()))
		encode = func(record []byte) ([]byte, error) {
			ok(protojson.Unmarshal(record, order))
			return proto.Marshal(order)
		}
		decode = func(payload []byte) ([]byte, error) {
			ok(proto.Unmarshal(payload, order))
			return protojson.Marshal(order)
		}
	}
	return append(options,
		sr.EncodeFn(func(record any) ([]byte, error) { return encode(record.(json.RawMessage)) }),
		sr.DecodeFn(func(payload []byte, record any) (err error) {
			*record.(*json.RawMessage), err = decode(payload)
			return err
		}))
}

func write(topic string, records []string) {
	client := must(kgo.NewClient(kgo.SeedBrokers(bootstrap)))
	defer client.Close()
	for ; len(records) > 0; records = records[2:] {
		version, record := records[0], json.RawMessage(records[1])
		schema, err := register(topic, version)
		if refusal, is := errors.AsType[*sr.ResponseError](err); is {
			fmt.Println("refused", refusal.StatusCode)
			continue
		}
		ok(err)
		var serde sr.Serde
		serde.Register(schema.ID, record, codec(schema.Schema, schema.Schema, version)...)
		ok(client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: serde.MustEncode(record)}).FirstErr())
		fmt.Println("written")
	}
}

func read(count string, topics []string) {
	client := must(kgo.NewClient(kgo.SeedBrokers(bootstrap), kgo.ConsumeTopics(topics...)))
	defer client.Close()
	for left := must(strconv.Atoi(count)); left > 0; {
		fetches := client.PollFetches(ctx)
		ok(fetches.Err())
		for _, record := range fetches.Records() {
			var serde sr.Serde
			var value json.RawMessage
			id, _, err := serde.DecodeID(record.Value)
			ok(err)
			own := must(registry.SchemaByVersion(ctx, record.Topic+"-value", 2))
			serde.Register(id, value, codec(must(registry.SchemaByID(ctx, id)), own.Schema, "2")...)
			ok(serde.Decode(record.Value, &value))
			fmt.Println(string(value))
			left--
		}
	}
}
