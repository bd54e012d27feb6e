package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const firstKey, nextKey = "CUSTOMER-KEY-1", "CUSTOMER-KEY-2"

var lastHost atomic.Int32

// ring gives each test its own loopback addresses; all its nodes share ports that are free on them.
type ring struct {
	t         *testing.T
	peer, api int
}

func newRing(t *testing.T) *ring { return &ring{t, freePort(t), freePort(t)} }

// givenPorts has the results of freePort. A port looks free until its node listens, and while that node restarts.
var givenPorts sync.Map

// freePort finds a port below those that the kernel gives to outgoing connections. Another program's connection could
// otherwise take the port of a node that restarts.
func freePort(t *testing.T) int {
	for range 100 {
		port := 10000 + rand.IntN(20000)
		if _, taken := givenPorts.LoadOrStore(port, true); taken {
			continue
		}
		if listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port)); err == nil {
			listener.Close()
			return port
		}
	}
	t.Fatal("no free port on 127.0.0.1 from 10000 to 30000")
	return 0
}

// testNode is one running controller of a test.
type testNode struct {
	*controller
	t     *testing.T
	out   *lockedBuffer
	stop  func()
	ended chan error
}

func (r *ring) settings(name string, admin bool, seed *testNode) config {
	c := config{name: name, address: fmt.Sprintf("127.0.1.%d", lastHost.Add(1)), data: r.t.TempDir(), key: firstKey,
		admin: admin, web: freePort(r.t), peer: r.peer, api: r.api,
		beat: 200 * time.Millisecond, inactive: 5 * time.Second, timeout: 10 * time.Second}
	if seed != nil {
		c.seed = seed.address
	}
	return c
}

func (r *ring) start(settings config) *testNode {
	r.t.Helper()
	out := &lockedBuffer{}
	settings.log = log.New(out, "", 0)
	c, err := newController(settings)
	if err != nil {
		r.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	started := &testNode{controller: c, t: r.t, out: out, ended: make(chan error, 1)}
	go func() {
		err := c.run(ctx)
		if err != nil {
			fmt.Fprintln(out, "ended:", err)
		}
		started.ended <- err
	}()
	r.t.Cleanup(func() {
		if r.t.Failed() {
			r.t.Logf("log of %s:\n%s", settings.name, out)
		}
	})
	started.stop = sync.OnceFunc(func() {
		cancel()
		select {
		case <-started.ended:
		case <-time.After(20 * time.Second):
			r.t.Errorf("%s did not stop", settings.name)
		}
	})
	r.t.Cleanup(started.stop)
	return started
}

func (r *ring) admin(name string, seed *testNode) *testNode {
	return r.start(r.settings(name, true, seed))
}

func (r *ring) member(name string, seed *testNode) *testNode {
	return r.start(r.settings(name, false, seed))
}

func (n *testNode) ask(method, path, token, body string) (int, string) {
	n.t.Helper()
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	request, err := http.NewRequest(method, fmt.Sprintf("https://%s:%d%s", n.address, n.api, path), strings.NewReader(body))
	if err != nil {
		n.t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+token)
	response, err := client.Do(request)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(text)
}

func eventually(t *testing.T, what string, probe func() (bool, string)) {
	t.Helper()
	for deadline := time.Now().Add(60 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		ok, seen := probe()
		if ok {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: last seen %q", what, seen)
		}
	}
}

// expect waits until the node lists these nodes, each as "name role state registered-with".
func (n *testNode) expect(lines ...string) {
	n.t.Helper()
	want := strings.Join(lines, "\n")
	eventually(n.t, n.name+" sees\n"+want, func() (bool, string) {
		status, body := n.ask("GET", "/api/nodes", firstKey, "")
		var views []struct {
			Name, Role, State string
			With              string `json:"registered_with"`
		}
		if status != http.StatusOK || json.Unmarshal([]byte(body), &views) != nil {
			return false, body
		}
		found := []string{}
		for _, v := range views {
			found = append(found, fmt.Sprintf("%s %s %s %s", v.Name, v.Role, v.State, v.With))
		}
		return strings.Join(found, "\n") == want, strings.Join(found, "\n")
	})
}

func (n *testNode) expectCondition(want string) {
	n.t.Helper()
	eventually(n.t, n.name+" is "+want, func() (bool, string) { return n.condition() == want, n.condition() })
}

func (n *testNode) expectLog(line string) {
	n.t.Helper()
	eventually(n.t, n.name+" logs "+line, func() (bool, string) { return strings.Contains(n.out.String(), line), n.out.String() })
}

// expectEnd waits for the node to end by itself.
func (n *testNode) expectEnd(reason string) {
	n.t.Helper()
	err := <-n.ended
	if err == nil || !strings.Contains(err.Error(), reason) {
		n.t.Errorf("%s ended with %v, not with %q", n.name, err, reason)
	}
	n.ended <- err
}

func TestRingKnowsEveryNodeInBothDirections(t *testing.T) {
	ring := newRing(t)
	n1 := ring.admin("n1", nil)
	n1.expectCondition("active")
	n2 := ring.admin("n2", n1)
	n2.expectCondition("active")
	n3 := ring.admin("n3", n2) // any ring member will do
	n3.expectCondition("active")
	n4 := ring.member("n4", n3)
	for _, n := range []*testNode{n1, n2, n3, n4} {
		n.expect("n1 admin Active n1", "n2 admin Active n1", "n3 admin Active n2", "n4 member Active n3")
	}
}

func TestStoppingIsNotLeaving(t *testing.T) {
	ring := newRing(t)
	n1 := ring.admin("n1", nil)
	n2 := ring.admin("n2", n1)
	n2.expectCondition("active")
	n4 := ring.member("n4", n2)
	n1.expect("n1 admin Active n1", "n2 admin Active n1", "n4 member Active n2")
	n4.expectCondition("active") // the ring knows the node before the node knows the ring
	n4.stop()
	n1.expect("n1 admin Active n1", "n2 admin Active n1", "n4 member Inactive n2")
	n2.stop()
	n1.expect("n1 admin Active n1", "n2 admin Inactive n1", "n4 member Inactive n2")
	ring.start(n4.config) // its seed is down; the ring that it knows is not
	n1.expect("n1 admin Active n1", "n2 admin Inactive n1", "n4 member Active n2")
	n1.stop()
	lone := ring.start(n2.config) // a ring member restarts while the others are down
	lone.expect("n1 admin Inactive n1", "n2 admin Active n1", "n4 member Active n2")
	ring.start(n1.config) // the founder restarts without a seed and finds its ring again
	lone.expect("n1 admin Active n1", "n2 admin Active n1", "n4 member Active n2")
}

func TestRemovalIsSeenByTheRingAndByTheNode(t *testing.T) {
	ring := newRing(t)
	n1 := ring.admin("n1", nil)
	n2 := ring.admin("n2", n1)
	n4 := ring.member("n4", n1)
	n2.expect("n1 admin Active n1", "n2 admin Active n1", "n4 member Active n1")
	for _, refused := range []*testNode{n1, n4} {
		if status, body := refused.ask("DELETE", "/api/nodes/n1", firstKey, ""); status != 409 {
			t.Errorf("%s removed n1: %d %s", refused.name, status, body)
		}
	}
	if status, body := n2.ask("DELETE", "/api/nodes/n4", firstKey, ""); status != 200 {
		t.Fatalf("removal: %d %s", status, body)
	}
	n1.expect("n1 admin Active n1", "n2 admin Active n1")
	if status, _ := n2.ask("DELETE", "/api/nodes/n4", firstKey, ""); status != 404 {
		t.Error("a second removal found it")
	}
	n4.expectCondition("removed")
	n4.stop()
	ring.start(n4.config).expectEnd("removed")
	fresh := n4.config
	fresh.data = t.TempDir()
	ring.start(fresh)
	n2.expect("n1 admin Active n1", "n2 admin Active n1", "n4 member Active n1")
	if status, _ := n1.ask("DELETE", "/api/nodes/n2", firstKey, ""); status != 200 {
		t.Fatal("removal of a ring member")
	}
	n2.expectCondition("removed")
	n1.expect("n1 admin Active n1", "n4 member Active n1")
}

func TestASeedIsWaitedForAndNeverReplacedByAnOwnRing(t *testing.T) {
	ring := newRing(t)
	founder := ring.settings("n1", true, nil)
	settings := ring.settings("n2", true, nil)
	settings.seed = founder.address
	n2 := ring.start(settings)
	n2.expectLog("registration with")
	n2.expectCondition("joining")
	n1 := ring.start(founder)
	n1.expect("n1 admin Active n1", "n2 admin Active n1")

	other := ring.admin("x1", nil)
	other.expectCondition("active")
	n2.stop()
	n1.stop()
	moved := n2.config
	moved.seed = other.address
	ring.start(moved).expectEnd("another ring")
}

func TestANameOfALiveNodeIsNotTakenOver(t *testing.T) {
	ring := newRing(t)
	n1 := ring.admin("n1", nil)
	ring.member("n4", n1)
	n1.expect("n1 admin Active n1", "n4 member Active n1")
	ring.member("n4", n1).expectEnd("taken by the active node")
	n1.expect("n1 admin Active n1", "n4 member Active n1")
}

func TestARingIsMovedToAnotherKeyAndRefusesTheOldOneAfterItsRestart(t *testing.T) {
	ring := newRing(t)
	first := ring.admin("n1", nil)
	first.expectCondition("active")
	second := ring.admin("n2", first)
	member := ring.member("n3", first)
	first.expect("n1 admin Active n1", "n2 admin Active n1", "n3 member Active n1")
	all := []*testNode{first, second, member}
	enter := `{"key": "` + nextKey + `", "use": %v}`
	if status, _ := first.ask("PUT", "/api/licence", "a wrong key", fmt.Sprintf(enter, false)); status != 401 {
		t.Fatalf("a wrong key enters another: %d", status)
	}
	for _, use := range []bool{false, true} {
		for _, one := range all {
			if status, text := one.ask("PUT", "/api/licence", firstKey, fmt.Sprintf(enter, use)); status != 200 {
				t.Fatalf("%s: %d %s", one.name, status, text)
			}
		}
	}
	for i, one := range all {
		one.stop()
		settings := one.config
		settings.key = nextKey
		all[i] = ring.start(settings)
		all[i].expectLog("registered with")
	}
	for _, one := range all {
		if status, _ := one.ask("GET", "/api/nodes", firstKey, ""); status != 401 {
			t.Errorf("%s takes the old key: %d", one.name, status)
		}
		if status, text := one.ask("GET", "/api/nodes", nextKey, ""); status != 200 || strings.Contains(text, "Inactive") {
			t.Errorf("%s: %d %s", one.name, status, text)
		}
		if strings.Contains(one.out.String(), "KEY") {
			t.Error("a licence key is in the log")
		}
	}
	ring.member("n4", first).expectEnd("licence key")
}

func TestFlagsAreChecked(t *testing.T) {
	for reason, args := range map[string]string{
		"itself":       "-admin -bind=127.0.0.1 -join=127.0.0.1",
		"-mesh makes":  "-admin -bind=127.0.0.1 -mesh=127.0.0.9",
		"needs a ring": "-bind=127.0.0.1",
		"needs -admin": "-bind=127.0.0.1 -join=127.0.0.9",
		"not an IP":    "-admin -bind=127.0.0.1 -join=ring",
		"not one host": "-admin -bind=0.0.0.0",
	} {
		if _, err := configure(strings.Fields(args), firstKey); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("%s: %v", reason, err)
		}
	}
	good := []string{"-admin", "-bind=127.0.0.1"}
	if _, err := configure(good, "unset"); err == nil || !strings.Contains(err.Error(), "no licence key") {
		t.Errorf("no licence key: %v", err)
	}
	if _, err := configure(good, firstKey); err != nil {
		t.Error(err)
	}
}

func TestWebPortKeepsTheAPIOnTheHost(t *testing.T) {
	handler := (&controller{}).handler()
	for path, wanted := range map[string][2]int{"/api/nodes": {401, 403}, "/version": {200, 200}, "/public/signup.html": {200, 200}} {
		for i, address := range []string{"127.0.0.1", "10.0.0.1"} {
			recorder := httptest.NewRecorder()
			request := httptest.NewRequest("GET", path, nil)
			local := &net.TCPAddr{IP: net.ParseIP(address)}
			handler.ServeHTTP(recorder, request.WithContext(context.WithValue(context.Background(), http.LocalAddrContextKey, local)))
			if recorder.Code != wanted[i] {
				t.Errorf("%s at %s: %d", path, address, recorder.Code)
			}
		}
	}
}

// lockedBuffer takes log lines of many goroutines.
type lockedBuffer struct {
	mu     sync.Mutex
	buffer bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buffer.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buffer.String()
}
