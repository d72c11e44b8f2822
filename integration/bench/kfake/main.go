// Serves kfake, the in-memory broker of franz-go, as one node on 127.0.0.1:PORT until the process is killed.
package main

import (
	"log"
	"os"
	"strconv"

	"github.com/twmb/franz-go/pkg/kfake"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: kfake PORT")
	}
	port, err := strconv.Atoi(os.Args[1])
	if err != nil {
		log.Fatalf("invalid port: %v", err)
	}
	if _, err := kfake.NewCluster(kfake.Ports(port)); err != nil {
		log.Fatalf("cannot start kfake: %v", err)
	}
	select {}
}
