//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
)

func TestWorkersShareNoPort(t *testing.T) {
	files, err := filepath.Glob("*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	var ports []int
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`\bport\((\d+)`).FindAllSubmatch(text, -1) {
			p, _ := strconv.Atoi(string(m[1]))
			ports = append(ports, p)
		}
	}
	for i := range 50 {
		ports = append(ports, 11000+i, 11500+i) // of freePort and of TestGatewayDrains
	}
	byRemainder := map[int]int{}
	for _, p := range ports {
		if other, ok := byRemainder[p%portsPerWorker]; ok && other != p {
			t.Errorf("port %d of one worker is port %d of another: choose another port", p, other)
		}
		byRemainder[p%portsPerWorker] = p
	}
}
