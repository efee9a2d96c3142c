package kafkatests

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestExpectedFailuresAreInTheManual(t *testing.T) {
	list, err := os.ReadFile("expected-failures.txt")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../docs/reference/kafka-differences.md")
	if err != nil {
		t.Fatal(err)
	}
	reasons := regexp.MustCompile(`(?m)^\s*\[(.*)\]\s*$`).FindAllStringSubmatch(string(list), -1)
	if len(reasons) == 0 {
		t.Fatal("expected-failures.txt has no [reason] lines")
	}
	for _, reason := range reasons {
		if !strings.Contains(string(page), "## "+reason[1]+"\n") {
			t.Errorf("docs/reference/kafka-differences.md has no heading %q", reason[1])
		}
	}
}
