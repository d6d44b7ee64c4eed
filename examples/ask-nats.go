// Prints the leader and the epoch, and verifies a token, connecting over NATS with the viewer key.
//
//	go run examples/ask-nats.go tls://v1.example.com:4222 site viewer.nk TOKEN
//
// site is the cluster name, and viewer.nk is in the cluster's keys/ directory. If the cluster uses a private CA, put
// ca.pem in the current directory. Requires github.com/nats-io/nats.go, or Debian's golang-github-nats-io-go-nats-dev.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/nats-io/nats.go"
)

func main() {
	server, cluster, key, token := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	login, err := nats.NkeyOptionFromSeed(key)
	if err != nil {
		panic(err)
	}
	// The server allows the viewer to receive replies only under this inbox prefix.
	options := []nats.Option{login, nats.CustomInboxPrefix("_INBOX.viewer")}
	if _, err := os.Stat("ca.pem"); err == nil {
		options = append(options, nats.RootCAs("ca.pem"))
	}
	connection, err := nats.Connect(server, options...)
	if err != nil {
		panic(err)
	}
	defer connection.Close()
	ask := func(verb, body string) (result map[string]interface{}) {
		subject := "iso.v1." + cluster + ".ask.any.viewer." + verb
		reply, err := connection.Request(subject, []byte(body), 5*time.Second)
		if err != nil {
			panic(err)
		}
		json.Unmarshal(reply.Data, &result)
		return result
	}
	current := ask("epoch.get", "{}")
	fmt.Println("leads:", current["clusterHead"])
	fmt.Println("epoch:", current["epoch"])
	fmt.Println("token:", ask("mat.verify", `{"token":"`+token+`"}`)["reason"])
}
