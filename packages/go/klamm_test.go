package klamm

import (
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestEachTestHasAClusterOfItsOwn(t *testing.T) {
	t.Parallel()
	one, other := New(t, Topics("orders"), Nodes(1)), New(t)
	if one.BootstrapServers == other.BootstrapServers {
		t.Fatal("two clusters have one address")
	}
	one.Wait("topic orders has exactly 0 records")
	fault := one.Fault("ApiVersions cut")
	if hits := fault.Hits(0); hits != 0 {
		t.Fatalf("%d hits without a client", hits)
	}
	fault.Remove()
	if requests := one.requests(); requests != "" {
		t.Fatalf("requests without a client: %s", requests)
	}
}

// Not parallel, as it replaces standard error.
func TestARuleThatNoRequestCanReachGivesAWarning(t *testing.T) {
	cluster, original := New(t), os.Stderr
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	defer func() { os.Stderr = original }()
	os.Stderr = writer
	cluster.Fault("Produce always delay=1ms")
	cluster.Fault("Produce cut")
	writer.Close()
	if text, _ := io.ReadAll(reader); !strings.HasPrefix(string(text), "klamm warning: rule 2 has no effect") {
		t.Fatalf("standard error has %q", text)
	}
}

func TestAClusterHasASchemaRegistry(t *testing.T) {
	t.Parallel()
	response, err := http.Get(New(t).SchemaRegistryURL + "/subjects")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if subjects, err := io.ReadAll(response.Body); string(subjects) != "[]" {
		t.Fatalf("unexpected answer: %s, %v", subjects, err)
	}
}

func TestAClusterEndsWithItsTest(t *testing.T) {
	var address string
	t.Run("inner", func(t *testing.T) { address = New(t).BootstrapServers })
	for end := time.Now().Add(timeout); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		connection, err := net.Dial("tcp", address)
		if err != nil {
			return
		}
		connection.Close()
	}
	t.Fatal("the cluster still serves")
}

func TestTheGarbageCollectorLeavesTheProcess(t *testing.T) {
	New(t)
	collected := make(chan struct{})
	runtime.SetFinalizer(new(*int), func(**int) { close(collected) })
	runtime.GC()
	<-collected
	New(t)
}

func TestAClusterBeginsWithTheContentsOfAFile(t *testing.T) {
	cluster := New(t, Seed("testdata/orders.yaml"))
	cluster.Wait("topic orders has exactly 2 records")
	if err := cluster.seed("testdata/missing.yaml"); err == nil || !strings.HasPrefix(err.Error(), "cannot read testdata/missing.yaml") {
		t.Fatalf("unexpected answer: %v", err)
	}
}

func TestAClusterIsPutBackAndForked(t *testing.T) {
	cluster := New(t, Seed("testdata/orders.yaml"))
	cluster.Snapshot("base")
	cluster.Do("recreate-topic topic=orders")
	cluster.Wait("topic orders has exactly 0 records")
	cluster.Reset("base")
	cluster.Wait("topic orders has exactly 2 records")
	cluster.ResetLikeARestore("base")
	cluster.Wait("topic orders has exactly 2 records")
	New(t, From("base")).Wait("topic orders has exactly 2 records")
}

func TestAWeekPassesAtOnce(t *testing.T) {
	clock := New(t, Seed("testdata/orders.yaml")).Clock()
	clock.Stop()
	began := clock.Now()
	if happened := clock.Forward("8d"); !slices.Contains(happened, "group billing removed with its offsets") {
		t.Fatalf("unexpected answer: %v", happened)
	}
	later := began.AddDate(0, 0, 9)
	clock.To(later.Format("2006-01-02T15:04:05.000Z"))
	if now := clock.Now(); !now.Equal(later) {
		t.Fatalf("it is %s and not %s", now, later)
	}
	clock.Go()
}

func TestClustersStayForALookAtThem(t *testing.T) {
	command := exec.Command(os.Args[0], "-test.run=TestErrorsSayWhatToWrite")
	command.Env = append(os.Environ(), "KLAMM_KEEP=1", "KLAMM_LAB=")
	said, err := command.CombinedOutput()
	process := regexp.MustCompile("klamm keeps http://\\S+ running until `kill (\\d+)`").FindSubmatch(said)
	cluster := regexp.MustCompile(`klamm keeps cluster c1 of TestErrorsSayWhatToWrite at (\S+)`).FindSubmatch(said)
	if err != nil || process == nil || cluster == nil {
		t.Fatalf("%v: %s", err, said)
	}
	connection, refused := net.Dial("tcp", string(cluster[1]))
	id, _ := strconv.Atoi(string(process[1]))
	if err := syscall.Kill(id, syscall.SIGTERM); err != nil || refused != nil {
		t.Fatal(err, refused)
	}
	defer connection.Close()
	if _, err := connection.Read(make([]byte, 1)); err != io.EOF {
		t.Fatalf("the cluster still serves: %v", err)
	}
}

func TestErrorsSayWhatToWrite(t *testing.T) {
	cluster := New(t)
	err := send(http.DefaultClient, "POST", cluster.path("/events"), "explode", nil)
	if err == nil || !strings.HasPrefix(err.Error(), "unknown event explode") {
		t.Fatalf("unexpected answer: %v", err)
	}
}

func TestRecordsComeBackAsTheyWereWritten(t *testing.T) {
	t.Parallel()
	kafka := New(t, Topics("orders:2", "prices:1:compact"))
	partition, when := int32(1), time.UnixMilli(1700000000000)
	headers := []Header{{"a", []byte("ü\n")}, {"a", nil}}
	kafka.Produce("orders", NewRecord{Key: []byte{0xff}, Value: []byte{}, Headers: headers, Partition: &partition, Time: when})
	expected := []Record{{Partition: 1, Time: when, Key: []byte{0xff}, Value: []byte{}, Headers: headers}}
	if found := kafka.Records("orders"); !reflect.DeepEqual(found, expected) {
		t.Fatalf("%#v", found)
	}
	kafka.Produce("prices", NewRecord{Key: []byte("a"), Value: []byte("1")}, NewRecord{Key: []byte("a")})
	kafka.Do("compact topic=prices")
	if found := kafka.Records("prices"); len(found) != 1 || found[0].Offset != 1 || found[0].Value != nil {
		t.Fatalf("%#v", found)
	}
}
