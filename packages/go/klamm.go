// Package klamm gives each test a Kafka cluster of its own, which it can break and question. All tests of a binary share one process.
//
//	func TestBilling(t *testing.T) {
//		kafka := klamm.New(t, klamm.Topics("orders:3"))
//		kafka.Fault("Produce topic=orders after cut")
//		bill(kafka.BootstrapServers)
//		kafka.Wait("topic orders has exactly 1 record")
//	}
package klamm

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

const timeout = 30 * time.Second

var ready = regexp.MustCompile(`^klamm ready: kafka=\S+ admin=(\S+)`)

// Cluster is a Kafka cluster for one test.
type Cluster struct {
	// BootstrapServers is the address for Kafka clients.
	BootstrapServers string
	// Brokers are the same addresses one by one, for clients that want a list.
	Brokers []string
	// SchemaRegistryURL is the URL of the cluster's schema registry, which starts when its first client connects.
	SchemaRegistryURL string
	name              string
	test              testing.TB
}

// Fault is a rule about requests.
type Fault struct {
	cluster *Cluster
	id      int
}

// Option says what a cluster is like.
type Option func(*wishes)

type wishes struct {
	Topics []string          `json:"topics,omitempty"`
	Config map[string]string `json:"config,omitempty"`
	Nodes  int               `json:"nodes,omitempty"`
	From   string            `json:"from,omitempty"`
	Keep   bool              `json:"keep"`
	seeds  []string
}

// Topics creates topics: "orders", "orders:3", "orders:3:compact". It adds to earlier options, and replaces their topics of the same name.
func Topics(topics ...string) Option {
	return func(wishes *wishes) {
		for _, topic := range topics {
			wishes.Topics = slices.DeleteFunc(wishes.Topics, func(earlier string) bool { return nameOf(earlier) == nameOf(topic) })
		}
		wishes.Topics = append(wishes.Topics, topics...)
	}
}

func nameOf(topic string) string {
	name, _, _ := strings.Cut(topic, ":")
	return name
}

// Config sets keys of the broker's configuration, in addition to those of earlier options.
func Config(config map[string]string) Option {
	return func(wishes *wishes) { maps.Copy(wishes.Config, config) }
}

// Nodes sets the number of brokers.
func Nodes(nodes int) Option { return func(wishes *wishes) { wishes.Nodes = nodes } }

// Seed fills the cluster with the topics, schemas, records, offsets and ACLs of a YAML file, after those of earlier options.
func Seed(file string) Option {
	return func(wishes *wishes) { wishes.seeds = append(wishes.seeds, file) }
}

// From makes the cluster from a snapshot.
func From(snapshot string) Option { return func(wishes *wishes) { wishes.From = snapshot } }

// keep is true if clusters stay after their tests, for a look at them.
var keep = os.Getenv("KLAMM_KEEP") == "1"

// stdin is the standard input of the process that all tests share, which exits when it closes. The garbage collector closes what nobody has.
var stdin io.Closer

// lab is the address of the process that all tests share: that of KLAMM_LAB, or one that ends with this process.
var lab = sync.OnceValues(func() (string, error) {
	if given := os.Getenv("KLAMM_LAB"); given != "" {
		if !strings.Contains(given, "://") {
			given = "http://" + given
		}
		return given, nil
	}
	command := exec.Command(program(), "--lab", "--ephemeral", "--listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0")
	if !keep {
		command.Args = append(command.Args, "--end-with-stdin")
	}
	// Makes the broker leave this process's group, so that it outlives a Ctrl-C that the tests handle.
	command.Env = append(os.Environ(), "KLAMM_TEST_HELPER=1")
	if os.Getenv("KLAMM_SHARED_ENVIRONMENT") == "" {
		// The broker then ignores the KAFKA_* variables of the application under test.
		command.Env = append(command.Env, "KLAMM_SHARED_ENVIRONMENT=1")
	}
	var err error
	if stdin, err = command.StdinPipe(); err != nil {
		return "", err
	}
	output, err := command.StdoutPipe()
	if err != nil {
		return "", err
	}
	var problems strings.Builder
	command.Stderr = &problems
	if err := command.Start(); err != nil {
		return "", fmt.Errorf("cannot start klamm, put it on the PATH or set KLAMM_BIN: %w", err)
	}
	var found []string
	for lines := bufio.NewScanner(output); found == nil && lines.Scan(); {
		if found = ready.FindStringSubmatch(lines.Text()); found == nil {
			fmt.Fprintln(os.Stderr, lines.Text())
		}
	}
	if found == nil {
		_ = command.Wait()
		return "", fmt.Errorf("klamm did not start:\n%s", problems.String())
	}
	if keep {
		fmt.Fprintf(os.Stderr, "klamm keeps %s running until `kill %d`\n", found[1], command.Process.Pid)
	}
	return found[1], nil
})

func program() string {
	if named := os.Getenv("KLAMM_BIN"); named != "" {
		return named
	}
	return "klamm"
}

// New makes a cluster that ends with the test. If the test fails, its log shows the last requests.
//
// With KLAMM_KEEP=1, the cluster stays, and a line on standard error says where.
func New(test testing.TB, options ...Option) *Cluster {
	test.Helper()
	plan := wishes{Config: map[string]string{}, Keep: keep}
	for _, option := range options {
		option(&plan)
	}
	// The cluster ends when this connection closes, however that comes.
	connection := &http.Transport{MaxConnsPerHost: 1}
	var made struct {
		Name              string   `json:"name"`
		BootstrapServers  string   `json:"bootstrap_servers"`
		SchemaRegistryURL string   `json:"schema_registry_url"`
		Warnings          []string `json:"warnings"`
	}
	if err := send(&http.Client{Transport: connection}, "POST", "/lab/clusters", plan, &made); err != nil {
		test.Fatalf("klamm: %v", err)
	}
	for _, warning := range made.Warnings {
		// Not in the test's log, which only failed tests show.
		fmt.Fprintf(os.Stderr, "klamm warning: %s: %s\n", test.Name(), warning)
	}
	if keep {
		fmt.Fprintf(os.Stderr, "klamm keeps cluster %s of %s at %s\n", made.Name, test.Name(), made.BootstrapServers)
	}
	brokers := strings.Split(made.BootstrapServers, ",")
	cluster := &Cluster{
		BootstrapServers: made.BootstrapServers, Brokers: brokers, SchemaRegistryURL: made.SchemaRegistryURL, name: made.Name, test: test,
	}
	test.Cleanup(func() {
		if test.Failed() {
			test.Logf("last requests to %s:\n%s", cluster.BootstrapServers, cluster.requests())
		}
		if !keep {
			// The cluster or its broker may be gone already.
			_ = send(http.DefaultClient, "DELETE", cluster.path(""), nil, nil)
		}
		connection.CloseIdleConnections()
	})
	for _, file := range plan.seeds {
		if file != "" {
			cluster.Seed(file)
		}
	}
	return cluster
}

// Seed fills the cluster with the topics, schemas, records, offsets and ACLs of a YAML file.
func (cluster *Cluster) Seed(file string) {
	cluster.test.Helper()
	if err := cluster.seed(file); err != nil {
		cluster.test.Fatalf("klamm: %v", err)
	}
}

func (cluster *Cluster) seed(file string) error {
	now := cluster.Clock().Now().Format(time.RFC3339Nano)
	command := exec.Command(program(), "seed", file, "--bootstrap-server", cluster.BootstrapServers, "--now", now)
	var stderr strings.Builder
	command.Stderr = &stderr
	err := command.Run()
	message := strings.TrimSpace(stderr.String())
	if _, ok := errors.AsType[*exec.ExitError](err); ok {
		return errors.New(message)
	}
	if message != "" {
		cluster.test.Logf("klamm seed: %s", message)
	}
	return err
}

// Snapshot keeps the state of the cluster under a name.
func (cluster *Cluster) Snapshot(name string) {
	cluster.test.Helper()
	cluster.ask("POST", "/snapshots", map[string]string{"name": name}, nil)
}

// Reset puts the cluster back into the state of a snapshot. Clients go on.
func (cluster *Cluster) Reset(snapshot string) {
	cluster.test.Helper()
	cluster.ask("POST", "/reset", map[string]any{"snapshot": snapshot}, nil)
}

// ResetLikeARestore does the same as the restore of a backup, after which clients meet ids and epochs that they do not expect.
func (cluster *Cluster) ResetLikeARestore(snapshot string) {
	cluster.test.Helper()
	cluster.ask("POST", "/reset", map[string]any{"snapshot": snapshot, "like_a_restore": true}, nil)
}

// Clock is the time of a cluster, which decides about retention, sessions and transactions.
type Clock struct{ cluster *Cluster }

// Clock returns the clock of the cluster.
func (cluster *Cluster) Clock() Clock { return Clock{cluster} }

// Now returns the time.
func (clock Clock) Now() time.Time {
	clock.cluster.test.Helper()
	var answer struct {
		Now time.Time `json:"now"`
	}
	clock.cluster.ask("GET", "/clock", nil, &answer)
	return answer.Now
}

// Stop stops the clock.
func (clock Clock) Stop() {
	clock.cluster.test.Helper()
	clock.set("stop")
}

// Go lets the clock run again.
func (clock Clock) Go() {
	clock.cluster.test.Helper()
	clock.set("go")
}

// Forward puts the clock forward, such as by "7d", and returns what was removed or expired. Members of groups stay, unless
// "7d sessions=expire" says otherwise.
func (clock Clock) Forward(by string) []string {
	clock.cluster.test.Helper()
	return clock.set("forward " + by)
}

// To puts the clock forward to a time such as "2027-01-01T00:00:00Z", and returns what was removed or expired.
func (clock Clock) To(when string) []string {
	clock.cluster.test.Helper()
	return clock.set("to " + when)
}

func (clock Clock) set(change string) []string {
	clock.cluster.test.Helper()
	var answer struct {
		Happened []string `json:"happened"`
	}
	clock.cluster.ask("POST", "/clock", change, &answer)
	return answer.Happened
}

// Fault adds a rule such as "Produce topic=orders after cut".
func (cluster *Cluster) Fault(rule string) *Fault {
	cluster.test.Helper()
	var added struct {
		ID int `json:"id"`
	}
	cluster.ask("POST", "/faults", rule, &added)
	return &Fault{cluster: cluster, id: added.ID}
}

// Hits waits until the rule has changed so many requests, and returns their number. It fails the test if an event of the rule has failed.
func (fault *Fault) Hits(atLeast int) int {
	fault.cluster.test.Helper()
	var answer struct {
		Hits int `json:"hits"`
	}
	path := fmt.Sprintf("/faults/%d/hits?atleast=%d&timeout=%dms", fault.id, atLeast, timeout.Milliseconds())
	fault.cluster.ask("GET", path, nil, &answer)
	return answer.Hits
}

// Remove removes the rule. Requests that it holds go on.
func (fault *Fault) Remove() {
	fault.cluster.test.Helper()
	fault.cluster.ask("DELETE", fmt.Sprintf("/faults/%d", fault.id), nil, nil)
}

// Release lets the requests go that a rule with hold=NAME holds.
func (cluster *Cluster) Release(name string) {
	cluster.test.Helper()
	cluster.ask("POST", "/release", name, nil)
}

// Do does something to the cluster, such as "delete-records topic=orders before=100".
func (cluster *Cluster) Do(event string) {
	cluster.test.Helper()
	cluster.ask("POST", "/events", event, nil)
}

// Wait waits half a minute at most until something is true, such as "group billing has no lag".
func (cluster *Cluster) Wait(condition string) {
	cluster.test.Helper()
	cluster.WaitWithin(timeout, condition)
}

// WaitWithin is Wait with another timeout.
func (cluster *Cluster) WaitWithin(timeout time.Duration, condition string) {
	cluster.test.Helper()
	cluster.ask("POST", fmt.Sprintf("/wait?timeout=%dms", timeout.Milliseconds()), condition, nil)
}

func (cluster *Cluster) requests() string {
	var requests []json.RawMessage
	if err := send(http.DefaultClient, "GET", cluster.path("/requests"), nil, &requests); err != nil {
		return err.Error()
	}
	lines := make([]string, len(requests))
	for i, request := range requests {
		lines[i] = string(request)
	}
	return strings.Join(lines, "\n")
}

func (cluster *Cluster) path(rest string) string {
	return "/lab/clusters/" + url.PathEscape(cluster.name) + rest
}

func (cluster *Cluster) ask(method, path string, body, answer any) {
	cluster.test.Helper()
	if err := send(http.DefaultClient, method, cluster.path(path), body, answer); err != nil {
		cluster.test.Fatalf("klamm: %v", err)
	}
}

func send(client *http.Client, method, path string, body, answer any) error {
	address, err := lab()
	if err != nil {
		return err
	}
	content := ""
	if body != nil {
		encoded, err := json.Marshal(body)
		if err != nil {
			return err
		}
		content = string(encoded)
	}
	request, err := http.NewRequest(method, address+path, strings.NewReader(content))
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if warning := response.Header.Get("Klamm-Warning"); warning != "" {
		fmt.Fprintf(os.Stderr, "klamm warning: %s\n", warning)
	}
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode >= 400 {
		var refusal struct {
			Error string `json:"error"`
		}
		if json.Unmarshal(text, &refusal) != nil || refusal.Error == "" {
			return fmt.Errorf("status %s: start klamm with --lab", response.Status)
		}
		return fmt.Errorf("%s", refusal.Error)
	}
	if answer == nil {
		return nil
	}
	return json.Unmarshal(text, answer)
}
