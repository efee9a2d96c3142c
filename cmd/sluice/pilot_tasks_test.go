package main

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/parquet-go/parquet-go"

	"sluice/internal/testkit"
)

const pilotAPI = "https://127.0.0.1:8090/api/v1/"

// pilot is the running site of the tutorial, on which a reader follows other pages of the manual.
type pilot struct {
	*site
	pages         map[string]string
	adminPassword string
}

// wordsOf splits a command line as a shell does, and removes the quotes.
func wordsOf(command string) []string {
	words := shellWord.FindAllString(command, -1)
	for i, word := range words {
		words[i] = strings.Trim(word, "'")
	}
	return words
}

// argsOf returns the arguments of a command line for run, which has sluice-edge as its command edge.
func argsOf(command string) []string {
	return wordsOf(strings.Replace(command, "sluice-edge ", "sluice edge ", 1))[1:]
}

// quote returns the first group of a pattern's first match in a page.
func (p *pilot) quote(page, pattern string) string {
	p.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(strings.ReplaceAll(p.pages["docs/"+page], "\\\n", ""))
	if match == nil {
		p.Fatalf("docs/%s has nothing that matches %s", page, pattern)
	}
	return match[1]
}

// command returns a page's first command line that begins with a pattern, without its comment.
func (p *pilot) command(page, beginning string) string {
	p.Helper()
	return p.quote(page, `(?m)^ *(?:bin/)?(`+beginning+`.*?)(?: +# .*)?$`)
}

// prints repeats a command until it succeeds, and its output matches a pattern.
func (p *pilot) prints(command, pattern string) {
	p.Helper()
	eventually(p.T, regexp.MustCompile(pattern).MatchString, argsOf(command)...)
}

// connect returns a device that has connected with TLS, once the gateway accepts its login.
func (p *pilot) connect(user, password string) paho.Client {
	p.Helper()
	device := paho.NewClient(paho.NewClientOptions().AddBroker(p.remap("tls://127.0.0.1:8883")).SetClientID(user).
		SetTLSConfig(p.certificate("").Client("127.0.0.1")).SetUsername(user).SetPassword(password))
	testkit.Await(p, user+" to connect", func() error { return p.outcome(device.Connect()) })
	p.Cleanup(func() { device.Disconnect(0) })
	return device
}

func (p *pilot) outcome(token paho.Token) error {
	testkit.Receive(p, "the gateway's response", token.Done())
	return token.Error()
}

// publish does what a mosquitto_pub command does, with the connection of a device.
func (p *pilot) publish(device paho.Client, command string) {
	p.Helper()
	words := wordsOf(command)
	topic, message := words[slices.Index(words, "-t")+1], words[slices.Index(words, "-m")+1]
	if err := p.outcome(device.Publish(topic, 1, false, message)); err != nil {
		p.Fatalf("%s: %v", command, err)
	}
}

// firstDevice follows the tutorial from the first reading to the alert and the consumer. The rule goes into the
// bridge's configuration, because the pilot has no separate file.
func (p *pilot) firstDevice(device paho.Client) {
	const page = "start/first-device.md"
	p.publish(device, p.command(page, `mosquitto_pub .*: -19\.5`))
	p.awaitPage(pilotAPI+"devices", "admin", p.adminPassword, "home/freezer")

	rules := p.quote(page, `(?s)<<'EOF'\n(rules:.*?)\nEOF`)
	p.append("bridge/bridge.yaml", "alerts:\n  "+strings.ReplaceAll(rules, "\n", "\n  ")+"\n")
	p.awaitPage(pilotAPI+"rules", "admin", p.adminPassword, "freezer too warm")
	p.publish(device, p.command(page, `mosquitto_pub .*: -4`))
	p.prints(p.command(page, "sluice alert list"), `critical +freezer too warm +firing +home/freezer.*-4, above -15`)

	p.publish(device, p.command(page, `mosquitto_pub .*: -20`))
	consume, _, _ := strings.Cut(p.command(page, "sluice consume mqtt"), " | grep")
	p.prints(consume, regexp.QuoteMeta(p.quote(page, "(?s)```text\n(home/freezer \\{.*?)```")))
}

// nameDevice places a device in the zone north, which has the tutorial's 21.5 already.
func (p *pilot) nameDevice(device paho.Client) {
	const page = "devices/registry.md"
	p.publish(device, `mosquitto_pub -t plant/7 -m '{"temperature": 18.5}'`)
	list := p.command(page, "sluice device list")
	p.prints(list, "plant/7")
	ok(p.T, "", argsOf(p.command(page, "sluice device edit plant/7"))...)
	p.prints(list, "plant/7 +Main pump +north/works/hall-1")
}

func (p *pilot) queryAndExport() {
	query := wordsOf(p.command("data/promql.md", "promtool query instant"))[4]
	testkit.Await(p, "the mean of the zone", func() error {
		_, got := p.request("GET", pilotAPI+"query?query="+url.QueryEscape(query), "admin", p.adminPassword, "")
		if !regexp.MustCompile(`\{"zone":"north"\},"value":\[[0-9.]+,"20"\]`).MatchString(got) {
			return fmt.Errorf("%s gives %s", query, got)
		}
		return nil
	})

	ok(p.T, "", argsOf(p.command("data/export.md", "sluice history export --select place=north"))...)
	type row struct {
		Name  string  `parquet:"display_name"`
		Value float64 `parquet:"value"`
	}
	rows, err := parquet.ReadFile[row]("north.parquet")
	if err != nil || len(rows) != 2 || !slices.Contains(rows, row{"Main pump", 18.5}) {
		p.Errorf("the export has %v: %v", rows, err)
	}
}

// sendCommand adds a street light as the page adds a pump, and switches it on.
func (p *pilot) sendCommand() {
	add := strings.Replace(p.command("devices/gateway-auth.md", "sluice edge device add pump-7"),
		"pump-7", "street-light-1", 1)
	ok(p.T, "", append(argsOf(add), "-c", p.path("gateway/edge.yaml"), "--password-file", write(p.T, "light"))...)
	light, received := p.connect("street-light-1", "light"), make(chan string, 1)
	err := p.outcome(light.Subscribe("$sluice/commands/+", 1, func(_ paho.Client, m paho.Message) {
		light.Publish(strings.Replace(m.Topic(), "commands", "responses", 1), 1, false, "ok")
		received <- string(m.Payload())
	}))
	if err != nil {
		p.Fatal(err)
	}

	const page = "devices/commands-send.md"
	p.prints(p.command(page, "sluice presence street-light-1"), "online")
	if out := ok(p.T, "", argsOf(p.command(page, "sluice command send street-light-1"))...); !has("succeeded")(out) {
		p.Errorf("sending printed %s", out)
	}
	if got := testkit.Receive(p, "the command", received); got != `{"on":true}` {
		p.Errorf("the light received %s", got)
	}
	p.prints(p.command(page, "sluice command list street-light-1"), "succeeded")
}

func (p *pilot) backUpAndCheck() {
	paths := strings.NewReplacer("/mnt/backup/city", "city", "/var/lib/sluice-bridge", p.path("bridge/data"))
	command := func(beginning string) string { return paths.Replace(p.command("operate/backup.md", beginning)) }
	ok(p.T, "", argsOf(command("sluice backup /mnt"))...)
	p.prints(command("sluice backup list"), `\bcomplete, with .* of history`)
	p.prints(command("sluice backup show"), `sluice\.readings`)
	ok(p.T, "", argsOf(command("sluice backup check"))...)
}
