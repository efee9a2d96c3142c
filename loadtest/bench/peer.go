package bench

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// killWithin is how long a killed server is waited for; one that hangs in the kernel ends when the disk answers.
const killWithin = 10 * time.Second

// A peer is a system that a script of the kit starts. Its servers outlive the script.
type peer struct {
	kit     kit
	dir     string // of its data
	program string // by which its servers are known
	at      string
}

func (p *peer) pids() []int { return servers(p.program, p.dir) }

func (p *peer) stop() {
	for end := time.Now().Add(killWithin); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		left := p.pids()
		if len(left) == 0 {
			break
		}
		for _, pid := range left {
			_ = syscall.Kill(pid, syscall.SIGKILL) // it may end by itself meanwhile
		}
	}
	_ = os.RemoveAll(p.dir) // the next run clears the directory first
}

// begin runs the script that starts the servers; it prints their address.
func (p *peer) begin(ctx context.Context, env []string, script string, args ...string) error {
	if err := os.MkdirAll(p.dir, 0o755); err != nil {
		return fmt.Errorf("create data directory: %w", err)
	}
	out, err := p.kit.run(ctx, env, script, args...)
	p.at = strings.TrimSpace(string(out))
	return err
}

// servers are the processes with this program and a file below dir on their command line.
func servers(program, dir string) []int {
	lines, _ := filepath.Glob("/proc/[0-9]*/cmdline") // the pattern is right
	var list []int
	for _, name := range lines {
		text, err := os.ReadFile(name)
		if err != nil {
			continue // it has ended
		}
		args := strings.Split(string(text), "\x00")
		runs := slices.ContainsFunc(args, func(a string) bool { return filepath.Base(a) == program })
		if runs && slices.ContainsFunc(args, func(a string) bool { return strings.HasPrefix(a, dir+"/") }) {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(name))) // the pattern has digits only
			list = append(list, pid)
		}
	}
	return list
}

func kafkaIn(data string, k kit) peer {
	return peer{kit: k, dir: filepath.Join(data, "kafka"), program: "kafka.Kafka"}
}

// apacheKafka is a cluster of three nodes.
type apacheKafka struct{ peer }

func (k *apacheKafka) name() string { return "Apache Kafka" }

func (k *apacheKafka) cluster() target {
	return target{brokers: strings.Split(k.at, ","), nodes: k.pids()}
}

func (k *apacheKafka) open(context.Context, *target, row, string) error { return nil }

func (k *apacheKafka) settings() string { return k.dir + ".properties" }

func (k *apacheKafka) stop() {
	k.peer.stop()
	_ = os.Remove(k.settings()) // a file that stays is written anew
}

func (k *apacheKafka) start(ctx context.Context) error {
	base, err := freePorts(0, 1, 100, 101, 200, 201) // clients and controllers
	if err != nil {
		return err
	}
	// Deleted topics would stay on the disk for a minute, and go while another load is measured.
	if err := os.WriteFile(k.settings(), []byte("log.segment.delete.delay.ms=100\n"), 0o644); err != nil {
		return fmt.Errorf("write settings: %w", err)
	}
	return k.begin(ctx, []string{"KAFKA_BASE=" + strconv.Itoa(base), "KAFKA_DIR=" + k.dir, "KAFKA_PROPS=" + k.settings()}, "peers/kafka", "start", "3")
}

func (k *apacheKafka) version(ctx context.Context) (string, error) {
	out, err := k.kit.run(ctx, nil, "java/kafka", "topics", "--version")
	return strings.TrimSpace(string(out)), err
}

// fsyncKafka is the same cluster with topics that sync every write. flush.messages is the topic's form of the broker
// setting log.flush.interval.messages, so no second cluster has to be started and warmed up.
type fsyncKafka struct{ *apacheKafka }

func (fsyncKafka) name() string                { return kafkaWithFsync }
func (fsyncKafka) start(context.Context) error { return nil }
func (fsyncKafka) stop()                       {}

func (k fsyncKafka) cluster() target {
	t := k.apacheKafka.cluster()
	t.topicConfig = map[string]*string{"flush.messages": new("1")}
	return t
}

// install builds another system's program from its Go package, once, and returns its path.
func install(ctx context.Context, name, pkg, version, tags string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("install %s: %w", name, err)
	}
	dir := filepath.Join(cache, "sluice-bench", name+"-"+version)
	program := filepath.Join(dir, name)
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	cmd := exec.CommandContext(ctx, "go", "install", "-tags", tags, pkg+"@v"+version)
	cmd.Env = append(os.Environ(), "GOBIN="+dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("install %s: %w: %s", name, err, out[max(0, len(out)-lastWords):])
	}
	return program, nil
}
