//go:build linux && integration

package invariants

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/etcd"
	"github.com/vipctl/vipctl/pkg/lab/pki"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// labClientName is the name under which the test binary acts as a client on the lab's workstation. The client
// shares no code with vipctl's probes, and uses the lab's own etcd credentials. Its commands are:
//
//	probe                      print a probeSuccess for every successful probe
//	offline, online            cut and restore the network of the workstation's other programs
//	version ADDRESS            print the Talos version of a node
//	add-endpoint ADDRESS       add an endpoint to the talosconfig
//	move-leader FROM TO        transfer etcd leadership between the members at two addresses
//	remove-member VIA ADDRESS  remove the etcd member at ADDRESS through the member at VIA
const labClientName = "lab-client"

func init() {
	e2etest.Programs[labClientName] = func() int {
		if err := runLabClient(context.Background(), os.Args[1], os.Args[2:]); err != nil {
			fmt.Fprintln(os.Stderr, "error:", err)
			return 1
		}
		return 0
	}
}

// The services that the client probes.
const (
	serviceAPI  = "kube-apiserver"
	serviceEtcd = "etcd"
)

// endpoint is a service at a node's address or at the VIP.
type endpoint struct{ Service, Address string }

// probeSuccess is a successful probe. The times are readings of the lab's clock.
type probeSuccess struct {
	Endpoint   endpoint
	Sent, Done time.Duration
}

const (
	labProbeInterval = 200 * time.Millisecond
	labProbeTimeout  = 2 * time.Second
)

func runLabClient(ctx context.Context, verb string, args []string) error {
	if verb == "offline" || verb == "online" {
		return setRoutingRules(verb == "offline")
	}
	if verb == "version" {
		return printTalosVersion(ctx, args[0])
	}
	if verb == "add-endpoint" {
		return addTalosEndpoint(args[0])
	}
	cluster, err := pki.ReadFile(filepath.Join(filepath.Dir(os.Getenv("KUBECONFIG")), "secrets.yaml"))
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(os.Getenv("HOME"), "etcd") // the test removes HOME
	if err != nil {
		return err
	}
	files, err := cluster.WriteEtcdFiles(dir, "workstation", nil)
	if err != nil {
		return err
	}
	clients := map[string]*clientv3.Client{}
	for address := range strings.SplitSeq(os.Getenv(lab.EnvNodes), ",") {
		if clients[address], err = etcd.NewClient(files, etcd.ClientURL(netip.MustParseAddr(address))); err != nil {
			return err
		}
	}
	if verb == "probe" {
		return probeAllEndpoints(ctx, clients)
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	client := clients[args[0]]
	id, err := findMemberID(ctx, client, args[1])
	if err != nil {
		return err
	}
	if verb == "move-leader" {
		_, err = client.MoveLeader(ctx, id)
		return err
	}
	_, err = client.MemberRemove(ctx, id)
	return err
}

func printTalosVersion(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	config := talosclient.WithConfigFromFile(os.Getenv("TALOSCONFIG"))
	client, err := talosclient.New(ctx, config, talosclient.WithEndpoints(address))
	if err != nil {
		return err
	}
	defer client.Close()
	response, err := client.Version(ctx)
	if err != nil {
		return err
	}
	fmt.Print(response.GetMessages()[0].GetVersion().GetTag())
	return nil
}

func addTalosEndpoint(address string) error {
	path := os.Getenv("TALOSCONFIG")
	config, err := clientconfig.Open(path)
	if err != nil {
		return err
	}
	current := config.Contexts[config.Context]
	current.Endpoints = append(current.Endpoints, address)
	return config.Save(path)
}

func findMemberID(ctx context.Context, client *clientv3.Client, address string) (uint64, error) {
	list, err := client.MemberList(ctx)
	if err != nil {
		return 0, err
	}
	for _, member := range list.Members {
		if slices.Contains(member.PeerURLs, etcd.PeerURL(netip.MustParseAddr(address))) {
			return member.ID, nil
		}
	}
	return 0, fmt.Errorf("%s is not an etcd member", address)
}

// probeAllEndpoints probes the first VIP and every node until the process is killed. A kube-apiserver must report
// readiness on a new connection, and an etcd member must serve a linearizable read.
func probeAllEndpoints(ctx context.Context, clients map[string]*clientv3.Client) error {
	config, err := pki.ClientTLS(os.Getenv("KUBECONFIG"))
	if err != nil {
		return err
	}
	transport := &http.Transport{TLSClientConfig: config, DisableKeepAlives: true, DialContext: exemptDialer.DialContext}
	httpClient := &http.Client{Transport: transport, Timeout: labProbeTimeout}
	var mu sync.Mutex // guards out
	out := json.NewEncoder(os.Stdout)
	probeOnce := func(e endpoint) {
		ctx, cancel := context.WithTimeout(ctx, labProbeTimeout)
		defer cancel()
		sent := truth.Now()
		var err error
		if e.Service == serviceEtcd {
			_, err = clients[e.Address].Get(ctx, "health")
		} else {
			err = requestReadyz(httpClient, e.Address)
		}
		if err != nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		_ = out.Encode(probeSuccess{Endpoint: e, Sent: sent, Done: truth.Now()})
	}
	vip, _, _ := strings.Cut(os.Getenv(lab.EnvVIP), ",")
	for ticker := time.NewTicker(labProbeInterval); ; <-ticker.C {
		go probeOnce(endpoint{Service: serviceAPI, Address: vip})
		for address := range clients {
			go probeOnce(endpoint{Service: serviceAPI, Address: address})
			go probeOnce(endpoint{Service: serviceEtcd, Address: address})
		}
	}
}

func requestReadyz(client *http.Client, address string) error {
	response, err := client.Get("https://" + address + ":6443/readyz")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return nil
}
