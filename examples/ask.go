// Prints the leader and the epoch, and verifies a token, using the local HTTP API.
//
//	go run examples/ask.go /var/lib/isochron/validator-1 TOKEN    # TOKEN is the base64 text from issue_mat_token
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
)

func main() {
	node, token := os.Args[1], os.Args[2]
	secret, err := os.ReadFile(node + "/service.token")
	if err != nil {
		panic(err)
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", node+"/service.sock")
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial}}
	ask := func(httpMethod, method, body string) (reply map[string]any) {
		request, _ := http.NewRequest(httpMethod, "http://localhost/v1/"+method, strings.NewReader(body))
		request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(secret)))
		response, err := client.Do(request)
		if err != nil {
			panic(err)
		}
		defer response.Body.Close()
		json.NewDecoder(response.Body).Decode(&reply)
		return reply
	}
	current := ask("GET", "get_current_epoch", "")
	fmt.Println("leads:", current["clusterHead"])
	fmt.Println("epoch:", current["epoch"])
	fmt.Println("token:", ask("POST", "verify_mat_token", `{"token":"`+token+`"}`)["reason"])
}
