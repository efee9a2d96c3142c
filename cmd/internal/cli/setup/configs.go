package setup

import (
	"bytes"
	"embed"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"text/template"

	"sluice/core/systopic"
)

// Default ports.
const (
	kafkaPort    = 9092
	nodePort     = 9093
	passwordPort = 9094
	httpPort     = 9644
	registryPort = 8081

	// With --local, each further node adds nodePortStep to its ports, and each further gateway adds 1.
	nodePortStep = 100
	// With --local, a replicated gateway has this many servers, and each further one adds serverPortStep.
	replicatedServers, serverPortStep = 3, 20
)

const usersTemplate = "# The password of the user \"device\" is in device.password.\n" +
	"# `sluice-edge password` prints the hash for another user's password.\n" +
	"users:\n  - {name: device, password: %s}\n"

//go:embed templates
var templateFiles embed.FS

var templates = template.Must(template.New("").Option("missingkey=error").Funcs(template.FuncMap{
	"quote": strconv.Quote, "shellQuote": shellQuote,
	"list": func(items []string) string {
		quoted := make([]string, len(items))
		for i, item := range items {
			quoted[i] = strconv.Quote(item)
		}
		return "[" + strings.Join(quoted, ", ") + "]"
	},
}).ParseFS(templateFiles, "templates/*"))

var (
	shellEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`")
	plainWord    = regexp.MustCompile(`^[\w./:@+-]+$`)
)

// shellQuote quotes a text in a way that a shell and systemd read alike.
func shellQuote(text string) string { return `"` + shellEscapes.Replace(text) + `"` }

// shellWord quotes an argument of a command if that is necessary.
func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return shellQuote(text)
}

// render fills the template of a file in dir. {{call .File NAME}} is the installed path of another file in dir.
func (g *generator) render(dir, name string, values map[string]any) []byte {
	values["Legacy"], values["Core"] = g.legacy, g.addresses(kafkaPort)
	values["Registry"], values["BridgeSends"] = g.registryURLs(), g.bridgeSends
	values["Bridge"] = g.bridgeURL()
	values["File"] = func(name string) string { return strconv.Quote(g.installed(dir, name)) }
	var text bytes.Buffer
	if err := templates.ExecuteTemplate(&text, name+".tmpl", values); err != nil {
		panic("BUG: render " + name + ": " + err.Error())
	}
	return text.Bytes()
}

// installed returns the path that a file will have on its host.
func (g *generator) installed(dir, name string) string {
	if g.local {
		return filepath.Join(g.absDir, dir, name)
	}
	return filepath.Join(g.etc, name)
}

// dataDir returns the data directory of the component in dir, whose systemd unit is service.
func (g *generator) dataDir(dir, service string) string {
	if g.local {
		return filepath.Join(g.absDir, dir, "data")
	}
	return "/var/lib/" + service
}

// addresses returns a port's address on each node.
func (g *generator) addresses(port int) (out []string) {
	for _, host := range g.nodeHosts() {
		out = append(out, net.JoinHostPort(host, strconv.Itoa(port)))
		if g.local {
			port += nodePortStep
		}
	}
	return out
}

// registryAddresses returns the address of the schema registry on each node. With --local, the first port is 8181,
// because 8081 is the HTTP port of the second gateway.
func (g *generator) registryAddresses() []string {
	if g.local {
		return g.addresses(registryPort + nodePortStep)
	}
	return g.addresses(registryPort)
}

// registryURLs returns nil for existing nodes that were generated without the schema registry.
func (g *generator) registryURLs() (urls []string) {
	if config, err := os.ReadFile(filepath.Join(g.absDir, nodeDir(0), "core.yaml")); err == nil &&
		!bytes.Contains(config, []byte("\nschemaRegistry:")) {
		return nil
	}
	for _, addr := range g.registryAddresses() {
		urls = append(urls, "https://"+addr)
	}
	return urls
}

// bridgeURL returns the address of the new or existing bridge, or "" if there is none.
func (g *generator) bridgeURL() string {
	host := g.bridgeHost
	if hosts, err := HostsOf(g.path(bridgeDir, "bridge.pem")); host == "" && err == nil && len(hosts) > 0 {
		host = hosts[0]
	}
	if host == "" {
		return ""
	}
	return "https://" + net.JoinHostPort(host, "8090")
}

func (g *generator) coreConfig(i int) []byte {
	http, registry := ":"+strconv.Itoa(httpPort), ":"+strconv.Itoa(registryPort)
	if g.local {
		http, registry = g.addresses(httpPort)[i], g.registryAddresses()[i]
	}
	return g.render(nodeDir(i), "core.yaml", map[string]any{
		"ID": i + 1, "Data": g.dataDir(nodeDir(i), "sluice"), "HTTP": http, "Join": g.addresses(nodePort),
		"Node": g.addresses(nodePort)[i], "Kafka": g.addresses(kafkaPort)[i], "Password": g.addresses(passwordPort)[i],
		"RegistryListen": registry, "Enrolment": g.enrolmentSetting(nodeDir(i)),
	})
}

func (g *generator) edgeConfig(name string, index, server int) []byte {
	dir, public, offset := gatewayPrefix+name, "0.0.0.0", 0
	if g.local {
		public, offset = "127.0.0.1", index+server*serverPortStep
	}
	data := g.dataDir(dir, "sluice-edge")
	if server > 0 {
		data += "-" + strconv.Itoa(server+1)
	}
	at := func(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port+offset)) }
	values := map[string]any{
		"Name": name, "Data": data, "DeadLetter": systopic.DeadLetterOf(name), "Replicated": g.replicated,
		"MQTT": at("127.0.0.1", 1883), "MQTTS": at(public, 8883), "HTTP": at("127.0.0.1", 8080), "HTTPS": at(public, 8443),
	}
	if !g.legacy {
		values["PublicKey"] = g.fleetPublicKey()
	}
	return g.render(dir, "edge.yaml", values)
}

func (g *generator) bridgeConfig() []byte {
	return g.render(bridgeDir, "bridge.yaml", map[string]any{
		"Data": g.dataDir(bridgeDir, "sluice-bridge"), "Listen": net.JoinHostPort(g.bridgeHost, "8090"),
		"Password": g.addresses(passwordPort),
	})
}

func (g *generator) connectConfig() []byte {
	return g.render(connectDir, "connect.yaml", map[string]any{"Data": g.dataDir(connectDir, "sluice-connect")})
}

// backupConfig quotes the paths in OPTIONS twice: for the assignment, and for splitting its value into arguments.
func (g *generator) backupConfig() []byte {
	file := func(name string) string { return shellWord(g.installed(backupDir, name)) }
	options := []string{
		"--keep", "30", "--history", shellWord(filepath.Join(g.dataDir(bridgeDir, "sluice-bridge"), "history")),
		"--tls-ca", file("clients.pem"), "--tls-cert", file("backup.pem"), "--tls-key", file("backup.key"),
	}
	return g.render(backupDir, "backup.env", map[string]any{
		"Data": g.dataDir(backupDir, "sluice-backup"), "Bootstrap": strings.Join(g.addresses(kafkaPort), ","),
		"Options": strings.Join(options, " "),
	})
}

func (g *generator) adminProfile() []byte {
	return g.render(personDir, profilesFile, map[string]any{"HTTP": g.addresses(httpPort)})
}

func (g *generator) senderProfile(name string) []byte {
	return g.render(senderPrefix+name, "sender.yaml", map[string]any{"Name": name, "HTTP": g.addresses(httpPort)})
}
