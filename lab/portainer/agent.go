package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

// member is an entry of /v2/agents.
type member struct {
	IPAddress string
	NodeName  string
	NodeRole  string
}

// agentHandler has three habits of the real agent, which only a restart ends: it obeys the first server that asks it,
// it reads its node's role once, and it looks up its peers once.
type agentHandler struct {
	mu     sync.Mutex
	server string
	self   member
	peers  map[string]peer // by address
}

type peer struct {
	member
	alive bool
	heard time.Time
}

// greeting stands in for the agents' gossip.
type greeting struct {
	Self  member
	Peers []string
}

var engine = &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
	DialContext: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("unix", "/var/run/docker.sock")
	},
}}

// newAgent returns an agent of the swarm whose agents have a name in DNS. Without a name it needs no Docker Engine.
func newAgent(name string) (*agentHandler, error) {
	a := &agentHandler{peers: map[string]peer{}}
	if name == "" {
		return a, nil
	}
	var info struct {
		Name  string
		Swarm struct{ ControlAvailable bool }
	}
	if err := getJSON(engine, "http://docker/info", &info); err != nil {
		return nil, err
	}
	a.self = member{NodeName: info.Name, NodeRole: "worker"}
	if info.Swarm.ControlAvailable {
		a.self.NodeRole = "manager"
	}
	go a.gossip(name)
	return a, nil
}

func (a *agentHandler) gossip(name string) {
	time.Sleep(3 * time.Second)
	addresses, err := net.LookupHost(name)
	a.greetAll(addresses)
	log.Printf("looked up its peers: %v, error: %v", addresses, err)
	for range time.Tick(time.Second) {
		a.mu.Lock()
		maps.DeleteFunc(a.peers, func(_ string, p peer) bool { return time.Since(p.heard) > time.Minute })
		addresses = slices.Collect(maps.Keys(a.peers))
		a.mu.Unlock()
		a.greetAll(addresses)
	}
}

func (a *agentHandler) greetAll(addresses []string) {
	var all sync.WaitGroup
	for _, address := range addresses {
		all.Go(func() { a.greet(address) })
	}
	all.Wait()
}

func (a *agentHandler) greet(address string) {
	var answer greeting
	err := getJSON(agents, "https://"+address+agentPort+"/gossip", &answer)
	a.mu.Lock()
	defer a.mu.Unlock()
	if err == nil {
		answer.Self.IPAddress = address
		a.peers[address] = peer{answer.Self, true, time.Now()}
		a.hearOf(answer.Peers...)
	} else if known, ok := a.peers[address]; ok {
		a.peers[address] = peer{heard: known.heard}
	}
}

func (a *agentHandler) hearOf(addresses ...string) {
	for _, address := range addresses {
		if _, ok := a.peers[address]; !ok {
			a.peers[address] = peer{heard: time.Now()}
		}
	}
}

// members returns this agent, then its living peers.
func (a *agentHandler) members() []member {
	a.mu.Lock()
	defer a.mu.Unlock()
	members := []member{a.self}
	for _, p := range a.peers {
		if p.alive && p.NodeName != a.self.NodeName {
			members = append(members, p.member)
		}
	}
	return members
}

func (a *agentHandler) obeys(server string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.server = cmp.Or(a.server, server)
	return server != "" && server == a.server
}

func (a *agentHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Portainer-Agent", version)
	w.Header().Set("Portainer-Agent-Platform", "1")
	switch path := r.URL.Path; {
	case path == "/ping":
		w.WriteHeader(http.StatusNoContent)
	case path == "/gossip":
		a.answerGreeting(w, r)
	case !a.obeys(r.Header.Get(signature)):
		refuse(w, http.StatusForbidden, "Invalid request signature", "Unauthorized")
	case path == "/v2/agents":
		reply(w, a.members())
	case path == "/nodes" || path == "/services":
		a.askManager(w, r)
	case path == "/info":
		fmt.Fprintln(w, `{"Swarm":{"LocalNodeState":"active"}}`)
	default:
		http.NotFound(w, r)
	}
}

func (a *agentHandler) answerGreeting(w http.ResponseWriter, r *http.Request) {
	answer := greeting{Self: a.self}
	for _, other := range a.members()[1:] {
		answer.Peers = append(answer.Peers, other.IPAddress)
	}
	address, _, _ := net.SplitHostPort(r.RemoteAddr)
	a.mu.Lock()
	a.hearOf(address)
	a.mu.Unlock()
	reply(w, answer)
}

// askManager passes a request to an agent that started on a manager. A demoted one answers with Docker's 503.
func (a *agentHandler) askManager(w http.ResponseWriter, r *http.Request) {
	members := a.members()
	switch i := slices.IndexFunc(members, func(m member) bool { return m.NodeRole == "manager" }); i {
	case -1:
		refuse(w, http.StatusInternalServerError, "The agent knows no agent on a manager", "")
	case 0:
		forward(w, engine, "http://docker"+r.URL.Path, "")
	default:
		forward(w, agents, "https://"+members[i].IPAddress+agentPort+r.URL.Path, r.Header.Get(signature))
	}
}

func getJSON(client *http.Client, url string, value any) error {
	answer, err := client.Get(url)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	return json.NewDecoder(answer.Body).Decode(value)
}
