// Package opcua_test runs the gateway's programs against third-party OPC UA servers. run.sh installs those.
package opcua_test

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice/core/porttest"
)

var servers = flag.String("servers", "", "the OPC UA servers that run.sh has installed, separated by spaces")

const (
	bin   = "../../bin/"
	tools = "../../.data/opcua/"
)

// commands start a server. The arguments that follow are its port, its directory and the counter's first value.
var commands = map[string][]string{
	"asyncua":    {tools + "python/bin/python", "asyncua_server.py"},
	"open62541":  {tools + "o6/bin/python", "open62541_server.py"},
	"node-opcua": {"node", tools + "server.mjs"},
	"milo":       {"java", "-cp", tools + "milo/*:" + tools + "milo", "Plant"},
}

// rig is a directory with the files and logs of one test's processes.
type rig struct {
	testing.TB
	dir string
}

func (r rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r rig) path(name string) string { return filepath.Join(r.dir, name) }

func (r rig) write(name, text string) { r.must(os.WriteFile(r.path(name), []byte(text), 0o600)) }

func (r rig) read(name string) string {
	text, err := os.ReadFile(r.path(name))
	r.must(err)
	return string(text)
}

func (r rig) await(what string, ok func() bool) {
	r.Helper()
	tick, late := time.Tick(100*time.Millisecond), time.After(2*time.Minute)
	for !ok() {
		select {
		case <-tick:
		case <-late:
			r.Fatal("timed out waiting until", what)
		}
	}
}

// process is killed at the end of the test.
type process struct {
	pid  int
	kill func()
}

// start appends the output of a program to NAME.log.
func (r rig) start(name string, command ...string) process {
	log, err := os.OpenFile(r.path(name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	r.must(err)
	c := exec.Command(command[0], command[1:]...)
	c.Stdout, c.Stderr = log, log
	r.must(c.Start())
	p := process{c.Process.Pid, sync.OnceFunc(func() {
		_ = c.Process.Kill()
		_ = c.Wait()
		_ = log.Close()
	})}
	r.Cleanup(func() {
		if p.kill(); r.Failed() {
			text := r.read(name + ".log")
			r.Logf("%s:\n%s", name, text[max(0, len(text)-3000):])
		}
	})
	return p
}

// startServer waits until the counter runs.
func (r rig) startServer(name, address string, first int, more ...string) process {
	_, port, _ := strings.Cut(address, ":")
	p := r.start("server", append(append(commands[name], port, r.dir, strconv.Itoa(first)), more...)...)
	r.await("the server runs", func() bool {
		return strings.Contains(r.read("server.log"), fmt.Sprintf("count %d ", first+1))
	})
	return p
}

// run returns the output and the exit code of a program in bin.
func (r rig) run(program string, args ...string) (string, int) {
	c := exec.Command(bin+program, args...)
	out, err := c.CombinedOutput()
	if c.ProcessState == nil {
		r.Fatal(err)
	}
	return string(out), c.ProcessState.ExitCode()
}

func (r rig) mustRun(program string, args ...string) string {
	r.Helper()
	out, code := r.run(program, args...)
	if code != 0 {
		r.Fatalf("%s %q exits with %d:\n%s", program, args, code, out)
	}
	return out
}

// fingerprint returns what the command line shows of a server that is not trusted yet.
func (r rig) fingerprint(url string) string {
	out, code := r.run("sluice-edge", "opcua", "browse", url, "--points", r.path("none.csv"), "--data", r.path("edge"))
	_, trust, found := strings.Cut(out, "--trust ")
	if code != 1 || !found {
		r.Fatalf("browsing without --trust exits with %d:\n%s", code, out)
	}
	return strings.TrimSpace(trust)
}

// metric returns the value of the gateway's metric sluice_opcua_NAME, or -1.
func metric(address, name string) int {
	response, err := http.Get("http://" + address + "/metrics")
	if err != nil {
		return -1
	}
	defer func() { _ = response.Body.Close() }()
	body, _ := io.ReadAll(response.Body)
	n := -1
	_, line, _ := bytes.Cut(body, []byte("\nsluice_opcua_"+name+`{device="plant"} `))
	_, _ = fmt.Sscan(string(line), &n)
	return n
}

// freeAddresses returns reserved addresses on which nothing listens.
func (r rig) freeAddresses(n int) (all []string) {
	for range n {
		all = append(all, porttest.Address(r))
	}
	return all
}

// link forwards connections to a server.
type link struct {
	net.Listener
	mu         sync.Mutex
	deaf, down bool
	conns      []net.Conn
}

func (r rig) newLink(server string) *link {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	r.must(err)
	r.Cleanup(func() { _ = listener.Close() })
	l := &link{Listener: listener}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			go l.forward(client, server)
		}
	}()
	return l
}

func (l *link) forward(client net.Conn, address string) {
	defer func() { _ = client.Close() }()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(server, client)
		_ = server.Close()
	}()
	l.mu.Lock()
	down := l.down
	l.conns = append(l.conns, client)
	l.mu.Unlock()
	for buffer := make([]byte, 1<<16); !down; {
		n, err := server.Read(buffer)
		l.mu.Lock()
		deaf := l.deaf
		l.mu.Unlock()
		if down = err != nil; !deaf {
			_, _ = client.Write(buffer[:n]) // the other direction notices a failure
		}
	}
}

// outage discards the server's responses for longer than a publishing interval, and then refuses connections.
func (l *link) outage() {
	l.set(true, false)
	<-time.After(1200 * time.Millisecond)
	l.set(false, true)
	<-time.After(2800 * time.Millisecond)
	l.set(false, false)
}

func (l *link) set(deaf, down bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := 0; down && i < len(l.conns); i++ {
		_ = l.conns[i].Close()
	}
	l.deaf, l.down = deaf, down
}
