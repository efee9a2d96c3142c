//go:build e2e

package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/chromedp/chromedp/kb"
)

// chartScript finds a chart by its title, and reads its canvas. stripes returns which of some CSS colours follow each
// other from left to right, at some pixels below the top of the chart's area.
const chartScript = `
window.chartOf = (name) => document.querySelector('.plot[aria-label$=" ' + name + '"]');
window.stripes = (name, y, colours) => {
	const canvas = chartOf(name)?.querySelector('canvas'), over = chartOf(name)?.querySelector('.u-over');
	if (!over?.offsetWidth) return '';
	const pixels = (pen, ...box) => new Uint32Array(pen.getImageData(...box).data.buffer);
	const near = (a, b) => [0, 8, 16, 24].every((n) => Math.abs((a >>> n & 255) - (b >>> n & 255)) < 4); // blends round
	const sample = new OffscreenCanvas(1, 1).getContext('2d', {willReadFrequently: true});
	const wanted = colours.map((colour) => {
		over.style.color = 'var(' + colour + ')';
		sample.fillStyle = getComputedStyle(over).color;
		sample.fillRect(0, 0, 1, 1);
		return pixels(sample, 0, 0, 1, 1)[0];
	});
	return [...pixels(canvas.getContext('2d'), 0, over.offsetTop + y, canvas.width, 1)]
		.flatMap((pixel) => colours[wanted.findIndex((w) => near(w, pixel))] || [])
		.filter((c, i, all) => c !== all[i - 1]).join(' ');
};`

// exposePlots gives the elements of the charts that the page draws from now on their uPlot, as the property plot.
const exposePlots = `(window.uPlot = new Proxy(uPlot, {construct: (kind, [options, data, element]) =>
	element.parentElement.plot = new kind(options, data, element)}), true)`

var _ = job("read a slow meter's charts", func(r *room) {
	now := time.Now()
	for i, minutes := range []int{172, 157, 142, 127, 37, 22, 7} {
		at := now.Add(-time.Duration(minutes) * time.Minute)
		r.produce(relayed("city/slow/pressure/gauge", strconv.Itoa(1_234_000+100*i), at),
			relayed("city/slow/door/gauge", strconv.FormatBool(i == 2), at.Add(-time.Second)),
			relayed("city/slow/pressure/4711", "1233000", at), relayed("city/elsewhere/pressure/4711", "5", at))
	}
	r.open("alerts")
	r.until(exposePlots)
	r.until(fmt.Sprintf("(location.hash = '#/history?zone=slow&device=gauge&range=%d-%d', true)",
		now.Add(-3*time.Hour).UnixMilli(), now.UnixMilli()))

	// The line joins readings that are 15 minutes apart, but not those around the pause of 90 minutes.
	r.until(`chartOf('Pressure')?.plot.data[1].map((v) => v === null ? ' ' : v ? 'x' : '').join('')
		.replace(/ +/g, ' ') === 'xxxx xxx'`)
	r.until("stripes('Door', 12, ['--off', '--line0']) === '--off --line0 --off'")
	r.until(`(({axes: [, axis], bbox, ctx}) => (ctx.font = axis.font[0], axis._values.includes('1,234,400') &&
		ctx.measureText('1,234,400').width + axis.gap <= bbox.left))(chartOf('Pressure').plot)`)

	r.press("Compare devices")
	r.fill("Search", "4711")
	r.press("Device 4711, slow")
	r.audit("compare-devices")
	r.submit("Show")
	const lines = "chartOf('Pressure')?.closest('figure').querySelectorAll('.legend li').length"
	r.until(lines + " === 2")
	r.open(strings.TrimPrefix(evaluate[string](r, "location.hash"), "#/"))
	r.sees("Device 4711 1,233,000", "gauge 1,234,")
	r.until(lines + " === 2")
	r.audit("compared-devices")
	r.press("Compared with 1 device")
	r.press("Device 4711, slow")
	r.submit("Show")
	r.until(lines + " === 1")
})

// checkAlertChart checks that a device's chart marks a warning, and that the cursor reads the last value.
func (r *room) checkAlertChart(device, measure, value string) {
	r.t.Helper()
	r.shows("main h1", device)
	r.until(fmt.Sprintf("stripes(%q, 2, ['--warn']) === '--warn'", measure))
	r.until(fmt.Sprintf("focusOn(chartOf(%q))", measure))
	r.keys(kb.End)
	r.until(fmt.Sprintf("(({ariaValueNow, ariaValueMax, ariaValueText}) => ariaValueNow !== ariaValueMax && "+
		"flat(ariaValueText).includes(%q))(document.activeElement)", value))
}
