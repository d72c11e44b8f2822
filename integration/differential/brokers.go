// The processes of the two brokers.

package main

import (
	_ "embed"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

//go:embed broker.properties
var commonSettings string

// newestRelease is that of integration/peer/pom.xml.
const newestRelease = "4.4"

var patchReleases = map[string]string{"3.9": "3.9.1", "4.0": "4.0.0", "4.1": "4.1.1", "4.2": "4.2.1", "4.3": "4.3.1", "4.4": ""}

// The runs are too short for the optimizing compiler, and a stack trace for each refusal costs more than the request.
const javaOptions = "-XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:MaxJavaStackTraceDepth=8 -Dpeer.log=fatal"

// kafkaRelease returns the release without its patch number.
func kafkaRelease() string {
	for release := range patchReleases {
		if *kafkaVersion == release || strings.HasPrefix(*kafkaVersion, release+".") {
			return release
		}
	}
	fail("unknown Kafka version %q; there are %v", *kafkaVersion, slices.Sorted(maps.Keys(patchReleases)))
	return ""
}

func isKafka3() bool { return kafkaRelease() < "4.0" }

type broker struct {
	name, directory string
	// PLAINTEXT is on this port, Kafka's controller on the next, and SASL on the one after that.
	port     int
	process  *os.Process
	exited   chan struct{}
	metadata metadataBarrier
}

type pair struct {
	kafka, klamm broker
	directory    string
	portLocks    []*os.File
	versions     versionTable
	// The brokers run with expirySettings, which ordinary steps cannot work with.
	isExpiring bool
}

func (b *broker) isKafka() bool { return b.name == "Kafka" }

func (p *pair) prepare() {
	parent := ""
	if memory := (syscall.Statfs_t{}); syscall.Statfs("/dev/shm", &memory) == nil && memory.Bavail*uint64(memory.Bsize) > 3<<30 {
		parent = "/dev/shm"
	}
	var err error
	p.directory, err = os.MkdirTemp(parent, "klamm-differential-")
	must(err)
	port := p.reservePorts(6)
	p.kafka = broker{name: "Kafka", directory: p.directory + "/kafka", port: port}
	p.klamm = broker{name: "klamm", directory: p.directory + "/klamm", port: port + 3}
}

// reservePorts takes the same locks as integration/src/ports.rs, because a broker must get its ports back after a restart.
func (p *pair) reservePorts(count int) int {
	directory, free := filepath.Join(os.TempDir(), "klamm-test-ports"), 0
	must(os.MkdirAll(directory, 0o777))
	for port := 15000 + os.Getpid()*40%16000; port < 32000; port++ {
		lock, err := os.Create(fmt.Sprint(directory, "/", port))
		must(err)
		p.portLocks = append(p.portLocks, lock)
		if free++; syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
			free = 0
		} else if listener, err := net.Listen("tcp", address(port)); err != nil || listener.Close() != nil {
			free = 0
		}
		if free == count {
			return port - count + 1
		}
	}
	fail("there are no %d free ports in a row", count)
	return 0
}

// reset starts both brokers without data.
func (p *pair) reset() {
	for _, b := range []*broker{&p.klamm, &p.kafka} {
		b.stop(syscall.SIGKILL)
		must(os.RemoveAll(b.directory))
		must(os.Mkdir(b.directory, 0o700))
		b.start(nil)
	}
	p.versions, p.isExpiring = commonVersions(&p.kafka, &p.klamm), false
	p.administer((*world).awaitCoordinators)
	p.administer((*world).keepMechanisms)
}

// restart always shuts Kafka down cleanly, so that it shows what klamm must not lose.
func (p *pair) restart(signalForKlamm syscall.Signal, settings []string) {
	p.klamm.stop(signalForKlamm)
	p.kafka.stop(syscall.SIGTERM)
	p.klamm.start(settings)
	p.kafka.start(settings)
	p.administer((*world).awaitCoordinators)
}

// administer sends requests that belong to no sequence.
func (p *pair) administer(action func(*world)) {
	for _, b := range []*broker{&p.kafka, &p.klamm} {
		w := newWorld(b, p.versions, &profile{}, "canary-", time.Now())
		if w.run(action, 0); w.trouble != "" {
			fail("%s: %s\n%s", b.name, w.trouble, b.endOfLog())
		}
		w.disconnect()
	}
}

func (p *pair) remove() {
	p.klamm.stop(syscall.SIGKILL)
	p.kafka.stop(syscall.SIGKILL)
	os.RemoveAll(p.directory)
}

func (b *broker) command(settings []string) *exec.Cmd {
	listeners := fmt.Sprintf("listeners=PLAINTEXT://%s,SASL://%s", address(b.port), address(b.port+2))
	protocols := "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"
	text := commonSettings + strings.Join(slices.Concat(settings, []string{protocols, listeners}), "\n")
	if kafkaRelease() < "4.2" {
		// The previews of share groups have lower limits.
		text = strings.ReplaceAll(text, "\ngroup.share.", "\n#")
	}
	if b.isKafka() {
		version, isShort := patchReleases[*kafkaVersion]
		if !isShort {
			version = *kafkaVersion
		}
		command := exec.Command("integration/peer/start", b.directory, fmt.Sprint(b.port), text+",CONTROLLER://"+address(b.port+1))
		command.Env = append(os.Environ(), "KAFKA_VERSION="+version, "_JAVA_OPTIONS="+javaOptions)
		return command
	}
	file := b.directory + "/server.properties"
	must(os.WriteFile(file, []byte(text+"\nlog.dirs="+b.directory+"/data\n"), 0o600))
	command := exec.Command(os.Getenv("KLAMM_BIN"), "--config", file, "--admin-listen", address(0), "--console", "off")
	if kafkaRelease() != newestRelease {
		command.Args = append(command.Args, "--kafka-version", kafkaRelease())
	}
	// One thread keeps the order in which requests arrive on different connections.
	command.Env = append(os.Environ(), "TOKIO_WORKER_THREADS=1", "RUST_LOG=warn")
	return command
}

func (b *broker) start(settings []string) {
	log, err := os.Create(b.directory + "/log")
	must(err)
	defer log.Close()
	command, exited := b.command(settings), make(chan struct{})
	command.Stdout, command.Stderr = log, log
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	must(command.Start())
	b.process, b.exited = command.Process, exited
	go func() { command.Wait(); close(exited) }()
	probe := connection{port: b.port}
	defer probe.close()
	for deadline := time.Now().Add(15 * time.Minute); probe.call(kmsg.NewPtrApiVersionsRequest()) == nil; {
		if b.checkRunning("during its start"); time.Now().After(deadline) {
			fail("%s does not answer:\n%s", b.name, b.endOfLog())
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func (b *broker) checkRunning(when string) {
	select {
	case <-b.exited:
		fail("%s has exited %s:\n%s", b.name, when, b.endOfLog())
	default:
	}
}

// residentBytes leaves out mapped files, which the kernel can drop.
func (b *broker) residentBytes() int {
	status, err := os.ReadFile(fmt.Sprint("/proc/", b.process.Pid, "/status"))
	_, rest, _ := strings.Cut(string(status), "RssAnon:")
	var kilobytes int
	if _, unreadable := fmt.Sscan(rest, &kilobytes); err != nil || unreadable != nil {
		panic("the status of the process has no resident memory")
	}
	return kilobytes << 10
}

func (b *broker) stop(signal syscall.Signal) {
	if b.process != nil && b.process.Signal(syscall.Signal(0)) == nil {
		syscall.Kill(-b.process.Pid, signal)
		var timeout <-chan time.Time
		if signal != syscall.SIGKILL {
			timeout = time.After(15 * time.Minute)
		}
		select {
		case <-b.exited:
		case <-timeout:
			fail("%s does not shut down:\n%s", b.name, b.endOfLog())
		}
	}
}

func (b *broker) endOfLog() []byte {
	log, _ := os.ReadFile(b.directory + "/log")
	return log[max(0, len(log)-3000):]
}
