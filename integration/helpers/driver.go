// Driver of the Go helper: see test_helpers.py.
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"testing"

	"klamm.dev/klamm"
)

// test is a test that never ends. Like one that passes, it shows no log.
type test struct{ testing.TB }

// cleanups keeps what a test would keep from the garbage collector.
var cleanups []func()

func (test) Helper()                             {}
func (test) Name() string                        { return "driver" }
func (test) Logf(string, ...any)                 {}
func (test) Cleanup(cleanup func())              { cleanups = append(cleanups, cleanup) }
func (test) Fatalf(format string, values ...any) { log.Fatalf(format, values...) }

func main() {
	signal.Notify(make(chan os.Signal, 1), os.Interrupt)
	var options []klamm.Option
	for _, setting := range os.Args[2:] {
		if parts := strings.SplitN(setting, "=", 3); parts[0] == "config" {
			options = append(options, klamm.Config(map[string]string{parts[1]: parts[2]}))
		} else {
			options = append(options, klamm.Topics(parts[1]))
		}
	}
	kafka := klamm.New(test{}, options...)
	fmt.Println("ready", kafka.BootstrapServers)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); fmt.Println("done") {
		switch command, value, _ := strings.Cut(lines.Text(), " "); command {
		case "snapshot":
			kafka.Snapshot("base")
		case "reset":
			kafka.Reset("base")
		default:
			kafka.Produce("orders", klamm.NewRecord{Value: []byte(value)})
		}
	}
}
