package main

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// pilotCommands returns the shell commands of the tutorial's path for one machine.
func pilotCommands(page string) (commands []string) {
	_, text, _ := strings.Cut(page, "\n## 1b.")
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)\n```").FindAllStringSubmatch(text, -1) {
		commands = append(commands, strings.Split(strings.ReplaceAll(block[1], "\\\n", ""), "\n")...)
	}
	return commands
}

// background starts a server without waiting for it, as & does. The function that it returns waits until it is ready.
func background(t *testing.T, args []string) (awaitReady func()) {
	ctx, cancel := context.WithCancel(context.Background())
	out, in := io.Pipe()
	log := logOf(t, args)
	done := make(chan int, 1)
	go func() {
		done <- run(ctx, args, streams{strings.NewReader(""), in, log})
		_ = in.Close()
	}()
	t.Cleanup(func() {
		cancel()
		_ = out.Close()
		if code := <-done; code != 0 {
			t.Errorf("sluice %v: exit code %d", args, code)
		}
	})
	return func() { awaitFirstLine(t, out, args) }
}

// spawn is background with a real process. On a busy machine, a whole site cannot work with the CPU share of one.
func spawn(t *testing.T, args []string) (awaitReady func()) {
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	server := exec.CommandContext(context.Background(), program, args...)
	server.Env = append(os.Environ(), asSluice+"=1")
	server.Stderr = logOf(t, args)
	out, err := server.StdoutPipe()
	if err == nil {
		err = server.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(server.Process.Signal(syscall.SIGTERM), server.Wait()); err != nil {
			t.Errorf("sluice %v: %v", args, err)
		}
	})
	return func() { awaitFirstLine(t, out, args) }
}

func awaitFirstLine(t *testing.T, out io.Reader, args []string) {
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		t.Fatalf("sluice %v did not start", args)
	}
}

// The commands run as the page has them, except that ports are free ones and a file replaces the password prompt.
// The main tasks of the manual then run against this pilot.
func TestSecurePilotTutorial(t *testing.T) {
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("the tutorial needs curl")
	}
	pages := documents(t)
	commands, password := pilotCommands(pages["docs/start/secure-pilot.md"]), write(t, "secret")
	if len(commands) != 16 {
		t.Fatalf("the page has %d commands, and says 16", len(commands))
	}
	t.Chdir(t.TempDir())
	s := &site{t, "pilot", map[string]string{}}
	t.Setenv("SLUICE_PROFILES", "profiles.yaml")
	var starting []func()
	for _, command := range commands {
		command, _, isServer := strings.Cut(s.remap(command), " 2>")
		command, output, _ := strings.Cut(command, " >")
		args := argsOf(command)
		if isServer {
			starting = append(starting, spawn(t, args))
			continue
		}
		for ; len(starting) > 0; starting = starting[1:] {
			starting[0]()
		}
		if slices.Contains(args, "--sasl-user") {
			args = append(args, "--sasl-password-file", password)
		}
		switch is := func(prefix string) bool { return strings.HasPrefix(command, prefix) }; {
		case output != "":
			if err := os.WriteFile(output, []byte(ok(t, "", args...)), 0o600); err != nil {
				t.Fatal(err)
			}
		case is("curl"):
			curl := exec.CommandContext(t.Context(), "sh", "-c", command+" --fail --noproxy '*'")
			if out, err := curl.CombinedOutput(); err != nil {
				t.Fatalf("%s: %v: %s", command, err, out)
			}
		case is("sluice init"), is("sluice-edge join"):
			ok(t, "", args...)
			s.remapFiles()
		case is("sluice user add"):
			ok(t, "", append(args, "--password-file", password)...)
		case is("sluice cluster status"):
			eventually(t, func(out string) bool { return strings.Count(out, " live ") == 3 }, args...)
		case is("sluice consume mqtt"):
			eventually(t, has("21.5\n"), args...)
		case is("sluice topic delete"):
			if r := sluice(t, "", args...); r.code != 1 || !strings.Contains(strings.ToLower(r.err), "authoriz") {
				t.Errorf("%s: exit code %d, %s", command, r.code, r.err)
			}
		case is("sluice consume sluice.audit"):
			eventually(t, has(`"User:alice"`, `"operation":"DELETE"`), args...)
		default:
			ok(t, "", args...)
		}
	}
	const api, chart = pilotAPI, "history?zone=north&measure=temperature"
	adminPassword := strings.TrimSpace(s.read("person/admin.password"))
	s.awaitPage(api+chart, "admin", adminPassword, "21.5")
	s.awaitPage(api+chart, "alice", "secret", "alice has no role")
	code, text := s.request("POST", api+"grants", "admin", adminPassword,
		`{"subject":"alice","role":"viewer","select":""}`)
	if code != 200 || strings.Contains(text, "warning") {
		t.Fatalf("grant a role: %d %s", code, text)
	}
	s.awaitPage(api+chart, "alice", "secret", "21.5")

	p := &pilot{s, pages, adminPassword}
	device := p.connect("device", strings.TrimSpace(s.read("gateway/device.password")))
	p.firstDevice(device)
	p.nameDevice(device)
	p.queryAndExport()
	p.sendCommand()
	p.backUpAndCheck()
	p.receiveTestAlert()
}
