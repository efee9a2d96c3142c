package readings

import (
	"io"
	"strings"
	"testing"
)

func TestExportRejectsTheExtensionOfAnotherFormat(t *testing.T) {
	c := exportCommand()
	c.SetOut(io.Discard)
	c.SetErr(io.Discard)
	c.SetArgs([]string{"--file", t.TempDir() + "/november.XLSX"})
	if err := c.Execute(); err == nil || !strings.Contains(err.Error(), "cannot write a .xlsx file") {
		t.Errorf("got %v", err)
	}
}
