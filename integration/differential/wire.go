// Requests, their versions and connections. The codec is franz-go's, which shares nothing with klamm's.

package main

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"reflect"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// fields are parts of a request by their names in kmsg. The others keep their defaults.
type fields map[string]any

type list []fields

// fill converts the value to the type of the target. A "Topic" also sets the TopicID beside it.
func (w *world) fill(target reflect.Value, value any) {
	switch source := reflect.ValueOf(value); {
	case value == nil:
	case source.Type() == target.Type():
		target.Set(source)
	case target.Kind() == reflect.Pointer:
		target.Set(reflect.New(target.Type().Elem()))
		w.fill(target.Elem(), value)
	case target.Kind() == reflect.Struct:
		target.Addr().Interface().(interface{ Default() }).Default()
		if topic, ok := value.(fields)["Topic"].(string); ok && target.FieldByName("TopicID").IsValid() {
			w.fill(target.FieldByName("TopicID"), w.topicID(topic))
		}
		for name, part := range value.(fields) {
			if field := target.FieldByName(name); field.IsValid() {
				w.fill(field, part)
			} else if name != "Topic" {
				fail("%s has no field %s", target.Type(), name)
			}
		}
	case target.Kind() == reflect.Slice:
		if !source.IsNil() {
			target.Set(reflect.MakeSlice(target.Type(), source.Len(), source.Len()))
		}
		for i := range source.Len() {
			w.fill(target.Index(i), source.Index(i).Interface())
		}
	default:
		target.Set(source.Convert(target.Type()))
	}
}

func (w *world) build(key kmsg.Key, version int, f fields) kmsg.Request {
	request := key.Request()
	w.fill(reflect.ValueOf(request).Elem(), f)
	request.SetVersion(int16(version))
	return request
}

type versionRange struct{ oldest, newest int }

type versionTable map[kmsg.Key]versionRange

func (t versionTable) has(key kmsg.Key) bool {
	_, found := t[key]
	return found
}

// commonVersions returns the versions that both brokers offer. A step compares the offers themselves.
func commonVersions(kafka, klamm *broker) versionTable {
	// Older versions carry the message formats 0 and 1, which klamm refuses, or keep offsets in ZooKeeper.
	oldest := map[kmsg.Key]int{kmsg.Produce: 3, kmsg.Fetch: 4, kmsg.OffsetCommit: 1, kmsg.OffsetFetch: 1}
	common, ours := versionTable{}, klamm.offeredVersions()
	for key, theirs := range kafka.offeredVersions() {
		if ours.has(key) {
			common[key] = versionRange{max(theirs.oldest, ours[key].oldest, oldest[key]), min(theirs.newest, ours[key].newest)}
		}
	}
	return common
}

func (b *broker) offeredVersions() versionTable {
	c, table := connection{port: b.port}, versionTable{}
	defer c.close()
	for _, api := range c.call(kmsg.NewPtrApiVersionsRequest()).(*kmsg.ApiVersionsResponse).ApiKeys {
		table[kmsg.Key(api.ApiKey)] = versionRange{int(api.MinVersion), int(api.MaxVersion)}
	}
	return table
}

func address(port int) string { return fmt.Sprint("127.0.0.1:", port) }

// connection connects on demand, and again after the broker has closed it.
type connection struct {
	port           int
	clientID       string
	socket         net.Conn
	reader         *bufio.Reader
	sent, received int32
}

func (c *connection) close() {
	if c.socket != nil {
		c.socket.Close()
		c.socket = nil
	}
}

// send writes the requests at once. An error shows as a missing response.
func (c *connection) send(requests ...kmsg.Request) {
	if c.socket == nil {
		socket, err := net.Dial("tcp", address(c.port))
		if err != nil {
			return
		}
		c.socket, c.reader, c.received = socket, bufio.NewReader(socket), c.sent
	}
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID(cmp.Or(c.clientID, "differential")))
	var frames net.Buffers
	for _, request := range requests {
		c.sent++
		frames = append(frames, formatter.AppendRequest(nil, request, c.sent))
	}
	c.socket.SetWriteDeadline(time.Now().Add(*patience))
	frames.WriteTo(c.socket)
}

// receive returns nil if the connection ends first, or if the request has no response.
func (c *connection) receive(request kmsg.Request) kmsg.Response {
	c.received++
	if produce, ok := request.(*kmsg.ProduceRequest); c.socket == nil || ok && produce.Acks == 0 {
		return nil
	}
	c.socket.SetReadDeadline(time.Now().Add(*patience))
	var size [4]byte
	_, err := io.ReadFull(c.reader, size[:])
	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	if err == nil {
		_, err = io.ReadFull(c.reader, frame)
	}
	if err != nil {
		c.close()
		return nil
	}
	response, body := request.ResponseKind(), frame[4:]
	if request.IsFlexible() && request.Key() != kmsg.ApiVersions.Int16() {
		body = body[1:]
	}
	// The codec tolerates trailing bytes, and null in any list. Other clients do not, so the response must also encode to the same bytes.
	if int32(binary.BigEndian.Uint32(frame)) != c.received || response.ReadFrom(body) != nil || !bytes.Equal(response.AppendTo(nil), body) {
		c.close()
		panic("the response to " + kmsg.NameForKey(request.Key()) + " is malformed or out of order")
	}
	return response
}

func (c *connection) call(request kmsg.Request) kmsg.Response {
	c.send(request)
	return c.receive(request)
}

// isReadable tells without waiting whether a response or the end of the connection has arrived.
func (c *connection) isReadable() bool {
	raw, err := c.socket.(*net.TCPConn).SyscallConn()
	must(err)
	raw.Control(func(descriptor uintptr) {
		_, _, err = syscall.Recvfrom(int(descriptor), make([]byte, 1), syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
	})
	return err != syscall.EAGAIN
}

// encodeAs encodes a structure that requests carry as bytes.
func encodeAs[T any](w *world, f fields) []byte {
	var message any = new(T)
	w.fill(reflect.ValueOf(message).Elem(), f)
	return message.(interface{ AppendTo([]byte) []byte }).AppendTo(nil)
}
