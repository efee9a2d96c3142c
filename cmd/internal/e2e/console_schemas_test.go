//go:build e2e

package e2e

import (
	"fmt"
	"path/filepath"
	"syscall"
	"testing"
)

func TestConsoleRegistersAndComparesSchemas(t *testing.T) {
	node := launch(t, "sluice core", nil, filepath.Join(root(t), "bin", "sluice"), "core", "--data", t.TempDir(),
		"--kafka", port(9092), "--node", port(9093), "--http", port(9644), "--schema-registry", "127.0.0.1:0")
	ctx := browser(t, "en")
	openConsole(t, ctx)
	const subject, path = "<b>orders/eu", "#/schemas/%3Cb%3Eorders%2Feu"
	register := func(button, fields string) {
		t.Helper()
		until(t, ctx, button, fmt.Sprintf(`(() => {
			if (!dialog.open) [...main.querySelectorAll('button')].find((b) => b.textContent === %q)?.click();
			if (!dialog.open) return false;
			const form = dialog.querySelector('form');
			form.elements.subject.value = %q; form.elements.schema.value = %q; form.requestSubmit();
			return true; })()`, button, subject, `{"type":"record","name":"Order","fields":[`+fields+`]}`))
	}
	click(t, ctx, `#views a[href="#/schemas"]`)
	register("Register schema", `{"name":"id","type":"long"}`)
	until(t, ctx, "version 1", fmt.Sprintf("main.querySelector('h2')?.textContent === %q", subject))
	register("Register new version", `{"name":"note","type":"string"}`)
	until(t, ctx, "the reason", "dialog.innerText.includes('Order.note')")
	register("Register new version", `{"name":"id","type":"long"},{"name":"note","type":"string","default":""}`)
	until(t, ctx, "version 2", "main.querySelector('pre')?.textContent.includes('note') === true")
	snapshot(t, ctx, "console-schema")
	click(t, ctx, `a[href="`+path+`/compare/1/2"]`)
	until(t, ctx, "the comparison", "main.querySelectorAll('ins').length === 5 && "+
		"main.innerText.includes('Compatible at the level BACKWARD.')")
	click(t, ctx, `button[data-lang="fr"]`)
	until(t, ctx, "French", "main.innerText.includes('Modifications de la version 1 à la version 2')")
	snapshot(t, ctx, "console-schema-comparison-fr")
	node.stop(syscall.SIGTERM)
}
