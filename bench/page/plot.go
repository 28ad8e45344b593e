package page

import (
	"fmt"
	"html/template"
	"math"
	"slices"
	"strconv"
	"strings"
)

// plot is a picture of lines over two axes. It is drawn as SVG.
type plot struct {
	title  string
	x, y   axis
	lines  []line
	bands  []band
	height int
}

type axis struct {
	label string
	// low and high are its ends; both zero takes them from the lines.
	low, high float64
	// A logarithmic axis omits values that are not positive.
	logarithmic bool
	// ticks are the places that are labelled; none chooses them.
	ticks []tick
}

type tick struct {
	at   float64
	text string
}

// line is a series of points. A NaN leaves a gap.
type line struct {
	name   string
	points []point
	dots   bool
}

type point struct{ x, y float64 }

// band is a shaded interval that marks a fault.
type band struct {
	from, to float64
	text     string
}

const (
	plotWidth  = 860
	plotHeight = 260
	marginX    = 70
	marginY    = 34
	gapBelow   = 44
)

// colours is a colour-blind-safe palette, after Okabe and Ito.
var colours = [...]string{"#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#000000", "#999933"}

// draw renders the plots that have any positive value.
func draw(plots ...plot) (drawn []template.HTML) {
	for _, p := range plots {
		if slices.ContainsFunc(p.lines, line.hasValues) {
			drawn = append(drawn, p.svg())
		}
	}
	return drawn
}

func (l line) hasValues() bool {
	return slices.ContainsFunc(l.points, func(q point) bool { return q.y > 0 })
}

func (p plot) svg() template.HTML {
	if p.height == 0 {
		p.height = plotHeight
	}
	p.x.fit(p.lines, func(q point) float64 { return q.x })
	p.y.fit(p.lines, func(q point) float64 { return q.y })
	var b strings.Builder
	total := p.height + marginY + gapBelow + 18*((len(p.lines)+2)/3)
	fmt.Fprintf(&b, `<svg viewBox="0 0 %d %d" role="img" aria-label="%s"><text class="title" x="%d" y="18">%s</text>`,
		plotWidth+marginX+20, total, escape(p.title), marginX, escape(p.title))
	for _, band := range p.bands {
		from, _ := p.place(point{max(band.from, p.x.low), p.y.low})
		to, _ := p.place(point{min(max(band.to, band.from), p.x.high), p.y.low})
		fmt.Fprintf(&b, `<rect class="band" x="%.1f" y="%d" width="%.1f" height="%d"><title>%s</title></rect><text class="mark" x="%.1f" y="%d">%s</text>`,
			from, marginY, max(to-from, 1.5), p.height, escape(band.text), from+3, marginY+11, escape(band.text))
	}
	bottom := marginY + p.height
	fmt.Fprintf(&b, `<path class="axis" d="M%d %dV%dH%d"/>`, marginX, marginY, bottom, marginX+plotWidth)
	for _, t := range p.x.ticks {
		x, _ := p.place(point{t.at, p.y.low})
		fmt.Fprintf(&b, `<path class="grid" d="M%.1f %dV%d"/><text class="x" x="%.1f" y="%d">%s</text>`, x, marginY, bottom, x, bottom+15, escape(t.text))
	}
	for _, t := range p.y.ticks {
		_, y := p.place(point{p.x.low, t.at})
		fmt.Fprintf(&b, `<path class="grid" d="M%d %.1fH%d"/><text class="y" x="%d" y="%.1f">%s</text>`, marginX, y, marginX+plotWidth, marginX-6, y+4, escape(t.text))
	}
	fmt.Fprintf(&b, `<text class="x" x="%d" y="%d">%s</text><text class="y" x="%d" y="%d">%s</text>`,
		marginX+plotWidth/2, bottom+31, escape(p.x.label), marginX-6, marginY-8, escape(p.y.label))
	for i, l := range p.lines {
		colour := colours[i%len(colours)]
		pen, path := "M", strings.Builder{}
		for _, q := range l.points {
			if math.IsNaN(q.y) || p.y.logarithmic && q.y <= 0 || p.x.logarithmic && q.x <= 0 {
				pen = "M"
				continue
			}
			x, y := p.place(q)
			fmt.Fprintf(&path, "%s%.1f %.1f", pen, x, y)
			pen = "L"
			if l.dots || len(l.points) == 1 {
				fmt.Fprintf(&b, `<circle cx="%.1f" cy="%.1f" r="3.5" fill="%s"/>`, x, y, colour)
			}
		}
		fmt.Fprintf(&b, `<path class="line" stroke="%s" d="%s"/>`, colour, path.String())
		x, y := marginX+(i%3)*290, p.height+marginY+gapBelow+18*(i/3)
		fmt.Fprintf(&b, `<rect x="%d" y="%d" width="14" height="4" fill="%s"/><text x="%d" y="%d">%s</text>`, x, y-5, colour, x+20, y, escape(l.name))
	}
	b.WriteString(`</svg>`)
	return template.HTML(b.String()) // every text in it was escaped
}

func escape(s string) string { return template.HTMLEscapeString(s) }

// fit sets the range of an axis from the data.
func (a *axis) fit(lines []line, of func(point) float64) {
	if a.low == 0 && a.high == 0 {
		low, high := math.Inf(1), math.Inf(-1)
		for _, l := range lines {
			for _, q := range l.points {
				if v := of(q); !math.IsNaN(v) && (v > 0 || !a.logarithmic) {
					low, high = min(low, v), max(high, v)
				}
			}
		}
		if math.IsInf(low, 1) {
			low, high = 0, 1
			if a.logarithmic {
				low = 0.1
			}
		}
		a.low, a.high = low, high
		if !a.logarithmic {
			a.low, a.high = min(0, low), high*1.05
		}
	}
	if a.logarithmic && len(a.ticks) == 0 {
		a.low, a.high = math.Pow(10, math.Floor(math.Log10(a.low))), math.Pow(10, math.Ceil(math.Log10(a.high)))
	}
	if a.high <= a.low {
		a.high = a.low + 1
		if a.logarithmic {
			a.high = a.low * 10
		}
	}
	if len(a.ticks) == 0 {
		a.ticks = a.chosen()
	}
}

// chosen are the places to label: powers of ten, or some five round numbers.
func (a *axis) chosen() (ticks []tick) {
	if a.logarithmic {
		for v := a.low; v <= a.high*1.001; v *= 10 {
			ticks = append(ticks, tick{v, number(v)})
		}
		return ticks
	}
	step := math.Pow(10, math.Floor(math.Log10((a.high-a.low)/5)))
	for _, wider := range []float64{1, 2, 5, 10} {
		if (a.high-a.low)/(step*wider) <= 7 {
			step *= wider
			break
		}
	}
	for v := math.Ceil(a.low/step) * step; v <= a.high; v += step {
		ticks = append(ticks, tick{v, number(v)})
	}
	return ticks
}

// number is short: 1200 is 1,200 and 0.250 is 0.25.
func number(v float64) string {
	if v = math.Round(v*1e6) / 1e6; v != math.Trunc(v) || math.Abs(v) < 1000 {
		return strconv.FormatFloat(v, 'g', 6, 64)
	}
	digits := strconv.FormatFloat(math.Abs(v), 'f', 0, 64)
	for at := len(digits) - 3; at > 0; at -= 3 {
		digits = digits[:at] + "," + digits[at:]
	}
	if v < 0 {
		return "-" + digits
	}
	return digits
}

// share is how far along an axis a value is, 0 to 1.
func (a axis) share(v float64) float64 {
	if a.logarithmic {
		return (math.Log(v) - math.Log(a.low)) / (math.Log(a.high) - math.Log(a.low))
	}
	return (v - a.low) / (a.high - a.low)
}

func (p plot) place(q point) (x, y float64) {
	return marginX + plotWidth*p.x.share(q.x), marginY + float64(p.height)*(1-p.y.share(q.y))
}
