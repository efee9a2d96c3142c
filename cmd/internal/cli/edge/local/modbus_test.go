package local

import (
	"bytes"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"
)

func TestModbusRead(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	go func() {
		conn, err := l.Accept()
		for _, response := range []string{"\x81\x02", "\x04\x06\x43\x66\x80\x00\xff\xa9"} {
			request := make([]byte, 12)
			if err == nil {
				_, _ = io.ReadFull(conn, request)
				_, err = conn.Write(append(append(request[:5], byte(1+len(response)), 1), response...))
			}
		}
	}()
	file := filepath.Join(t.TempDir(), "meter.csv")
	const points = "name,table,address,type,scale,unit,Page\nvoltage,input,0,float32,,V\n" +
		"temperature,input,2,int16,0.1,Cel\npump,coil,0\n"
	if err := os.WriteFile(file, []byte(points), 0o600); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	c := modbusCommand(func(_ *cobra.Command, err error) error { return err })
	c.SetArgs([]string{"read", "tcp://" + l.Addr().String(), "--map", file, "--timeout", "1m"})
	c.SetOut(&out)
	c.SetErr(&out)
	c.SilenceUsage = true
	_ = c.Execute() // it prints its error
	const want = `ignoring unknown columns in the register map: ["Page"]
NAME         TABLE  ADDRESS  VALUE  UNIT  RAW        QUALITY
voltage      input  0        230.5  V     4366 8000  good
temperature  input  2        -8.7   Cel   FFA9       good
pump         coil   0        -                       bad: exception 2: illegal data address
Error: 1 of 3 values in the register map could not be read; pump: exception 2: illegal data address
`
	if out.String() != want {
		t.Fatalf("got\n%s\nwant\n%s", &out, want)
	}
}
