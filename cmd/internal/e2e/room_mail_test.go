//go:build e2e

package e2e

import (
	"archive/zip"
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net"
	"net/mail"
	"net/textproto"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// mailbox is a mail server that keeps what it gets. It rejects the address gone@.
type mailbox struct {
	t       *testing.T
	address string
	mails   chan []byte
}

func startMailbox(t *testing.T) *mailbox {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	noError(t, err)
	m := &mailbox{t, l.Addr().String(), make(chan []byte, 100)}
	var serving sync.WaitGroup
	t.Cleanup(func() { _ = l.Close(); serving.Wait() })
	serving.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			m.serve(textproto.NewConn(conn))
			_ = conn.Close()
		}
	})
	return m
}

func (m *mailbox) serve(c *textproto.Conn) {
	for reply := "220 here"; c.PrintfLine("%s", reply) == nil; {
		if reply == "354 go on" {
			text, _ := c.ReadDotBytes() // the test fails on a short one
			m.mails <- text
			reply = "250 kept"
			continue
		}
		line, err := c.ReadLine()
		switch {
		case err != nil:
			return
		case line == "DATA":
			reply = "354 go on"
		case strings.Contains(line, "<gone@"):
			reply = "550 no such mailbox"
		default:
			reply = "250 fine"
		}
	}
}

// next returns the next mail, which must be for an address, and have a text in its subject.
func (m *mailbox) next(to, subject string) *mail.Message {
	m.t.Helper()
	select {
	case text := <-m.mails:
		got, err := mail.ReadMessage(bytes.NewReader(text))
		noError(m.t, err)
		title, err := new(mime.WordDecoder).DecodeHeader(got.Header.Get("Subject"))
		if err != nil || got.Header.Get("To") != "<"+to+">" || !strings.Contains(title, subject) {
			m.t.Fatalf("want a mail to %s about %q, got\n%s", to, subject, text)
		}
		return got
	case <-time.After(patience):
		m.t.Fatalf("no mail to %s about %q", to, subject)
		return nil
	}
}

// addMailRecipient fills the dialog of a new recipient, and adds a mail server on the way.
func (r *room) addMailRecipient(server *mailbox, name, address string) {
	r.t.Helper()
	r.press("New recipient")
	r.fill("Name", name)
	r.press("New channel")
	r.sees("Server and port")
	r.fill("Name", name+"'s server")
	r.fill("Server and port", server.address)
	r.fill("Sender address", "sluice@example.org")
	r.fill("Send a test to", "gone@example.org")
	r.press("Send a test")
	r.sees("no such mailbox")
	r.fill("Send a test to", address)
	r.press("Send a test")
	r.sees("The test message was accepted")
	server.next(address, "Test message")
	r.audit("channel-dialog")
	r.submit("Save")
	r.until(fmt.Sprintf("control('select', 'Channel')?.value === %q", name+"'s server"))
	r.fill("Email addresses", address)
	r.audit("recipient-dialog")
	r.submit("Save")
}

var _ = job("send a rule's alerts to one person", func(r *room) {
	server := startMailbox(r.t)
	r.produce(relayed("city/morgue/temperature/drawer", "3", time.Now()))
	r.open("alerts")
	r.press("New rule")
	r.pick("morgue")
	r.fill("Measure", "Temperature")
	r.fill("Threshold", "6")
	r.fill("Name", "warm drawer")
	r.sees("This rule notifies no one")
	r.addMailRecipient(server, "Ana <b>", "ana@example.org")
	r.until("control('button', 'Ana <b>')?.ariaPressed === 'true'")
	r.press("Preview")
	r.sees("This rule would have raised no alert")
	r.until(`(scrollTo(0, 0), ['.recipient-choice', '.outcome'].every((part) =>
		document.querySelector(part).getBoundingClientRect().bottom < innerHeight - 60))`)
	r.audit("rule-recipients")
	r.press("Save")
	r.sees("Source", "Ana <b>")
	r.produce(relayed("city/morgue/temperature/drawer", "9", time.Now()))
	server.next("ana@example.org", "warm drawer")

	r.press("Recipients")
	r.sees("Named by: warm drawer")
	r.audit("recipients")
	r.pressIn("Ana <b>", "Messages")
	r.sees("[firing] [warning] warm drawer")
	r.press("Close")
	r.press("Rules")
	r.press("warm drawer")
	r.press("Delete")
	r.submit("Delete")
	server.next("ana@example.org", "[resolved]")

	r.open("places?place=morgue")
	r.press("Send alerts")
	r.fill("Name", "Porter")
	r.fill("Channel", "Ana <b>'s server")
	r.fill("Email addresses", "porter@example.org")
	r.submit("Save")
	r.sees("All warnings and critical alerts Only: morgue")
})

var _ = job("mail last month's consumption per building", func(r *room) {
	server, today := startMailbox(r.t), r.parisDay(0)
	last := today.AddDate(0, 0, -today.Day())
	r.meter("campus", "refectory", 63, func(time.Time) float64 { return 10 })
	r.meter("campus", "annex", today.Day()+4, func(time.Time) float64 { return 2 }) // five days of that month
	r.pick("campus")
	r.press("Energy")
	r.press("Mail regularly")
	r.fill("One line for", "Each device")
	r.fill("Sent", "Every month")
	r.fill("Name", "=Énergie")
	r.fill("Time zone", "Europe/Paris")
	r.addMailRecipient(server, "Accounts", "accounts@example.org")
	r.press("Preview")
	r.sees(fmt.Sprintf("refectory: %d kWh (100%% measured)", 10*last.Day()), "Incomplete: 1 of 2 values",
		fmt.Sprintf("annex: 10 kWh (%d%% measured)", 500/last.Day()))
	r.audit("report-dialog")
	if name, _ := r.download("Download the file"); name != "Énergie-"+last.Format("2006-01")+"-01.xlsx" {
		r.t.Errorf("the file's name is %s", name)
	}
	r.submit("Save")
	r.sees("On the 1st at 07:00", "Not sent yet")
	r.press("Send now")
	got := server.next("accounts@example.org", "=Énergie, "+last.Format("January 2006"))
	summary := attachedSheet(r.t, got)
	if !strings.Contains(summary, fmt.Sprintf("<v>%d</v>", 10*last.Day())) || strings.Contains(summary, "<f>") {
		r.t.Errorf("the workbook's summary is %s", summary)
	}
	r.sees("Sent ·")
	r.do(chromedp.EmulateViewport(390, 844))
	r.audit("reports-phone")
})

// attachedSheet returns the XML of the first sheet of a mail's workbook.
func attachedSheet(t *testing.T, m *mail.Message) string {
	t.Helper()
	_, parameters, err := mime.ParseMediaType(m.Header.Get("Content-Type"))
	noError(t, err)
	parts := multipart.NewReader(m.Body, parameters["boundary"])
	_, err = parts.NextPart()
	noError(t, err)
	attachment, err := parts.NextPart()
	noError(t, err)
	file, err := io.ReadAll(base64.NewDecoder(base64.StdEncoding, attachment))
	noError(t, err)
	book, err := zip.NewReader(bytes.NewReader(file), int64(len(file)))
	noError(t, err)
	sheet, err := book.Open("xl/worksheets/sheet1.xml")
	noError(t, err)
	text, err := io.ReadAll(sheet)
	noError(t, err)
	return string(text)
}
