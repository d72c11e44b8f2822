package billing

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"klamm.dev/klamm"
)

func TestBillingResumesAtItsCommittedOffset(t *testing.T) {
	kafka := klamm.New(t, klamm.Seed("testdata/orders.yaml"))
	client, err := kgo.NewClient(
		kgo.SeedBrokers(kafka.BootstrapServers),
		kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"),
		kgo.DisableAutoCommit(),
	)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)

	fetches := client.PollFetches(t.Context())
	if err := fetches.Err(); err != nil {
		t.Fatal(err)
	}
	orders := fetches.Records()
	if len(orders) != 1 || string(orders[0].Value) != "pears" {
		t.Fatalf("got %d orders, want only the pears", len(orders))
	}
	if err := client.CommitRecords(t.Context(), orders...); err != nil {
		t.Fatal(err)
	}

	kafka.Wait("group billing has no lag")
}
