package page

import (
	"cmp"
	"fmt"
	"html/template"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
)

// plot is a picture of lines over two axes. It is drawn as SVG.
type plot struct {
	title  string
	x, y   axis
	lines  []line
	bands  []band
	height int
	frame  frame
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

// frame is the horizontal layout of a drawing: the margin for the vertical axis, and the width of the lines.
type frame struct {
	class       string
	left, width int
}

// colours is a colour-blind-safe palette, after Okabe and Ito. Grey replaces their black, which a dark page would hide.
var colours = [...]string{"#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#8a8a8a", "#999933"}

// chart is a plot on a page. Its title and legend are ordinary text, so that they wrap.
type chart struct {
	Title string
	// The page shows one of the drawings, because labels that shrink with a wide one become unreadable.
	Wide, Narrow template.HTML
	Legend       []legendEntry
	// Bands describes the shaded intervals.
	Bands string
}

type legendEntry struct{ Name, Colour string }

// draw renders the plots that have any positive value.
func draw(plots ...plot) (charts []chart) {
	wide, narrow := frame{"wide", marginX, plotWidth}, frame{"narrow", 44, 220}
	for _, p := range plots {
		if !slices.ContainsFunc(p.lines, line.hasValues) {
			continue
		}
		c := chart{Title: p.title, Wide: p.inline(wide), Narrow: p.inline(narrow)}
		for i, l := range p.lines {
			c.Legend = append(c.Legend, legendEntry{l.name, colours[i%len(colours)]})
		}
		var bands []string
		for _, b := range p.bands {
			bands = append(bands, fmt.Sprintf("%s at %.0f s", b.text, b.from))
		}
		c.Bands = strings.Join(bands, "; ")
		charts = append(charts, c)
	}
	return charts
}

func (l line) hasValues() bool {
	return slices.ContainsFunc(l.points, func(q point) bool { return q.y > 0 })
}

// inline returns the drawing without its title and legend.
func (p plot) inline(f frame) template.HTML {
	p.fit(f)
	return template.HTML(fmt.Sprintf( // every text in it is escaped
		`<svg class="plot %s" viewBox="0 12 %d %d" role="img" aria-label="%s">%s</svg>`,
		f.class, f.left+f.width+28, p.height+marginY+gapBelow-18, escape(p.title), p.axes()+p.curves()))
}

// svg returns the drawing with its title and legend.
func (p plot) svg() string {
	p.fit(frame{left: marginX, width: plotWidth})
	var b strings.Builder
	total := p.height + marginY + gapBelow + 18*((len(p.lines)+2)/3)
	fmt.Fprintf(&b, `<svg viewBox="0 0 %d %d" role="img" aria-label="%s"><text class="title" x="%d" y="18">%s</text>`,
		plotWidth+marginX+20, total, escape(p.title), marginX, escape(p.title))
	b.WriteString(p.axes() + p.curves())
	for i, l := range p.lines {
		x, y := marginX+(i%3)*290, p.height+marginY+gapBelow+18*(i/3)
		fmt.Fprintf(&b, `<rect x="%d" y="%d" width="14" height="4" fill="%s"/><text x="%d" y="%d">%s</text>`,
			x, y-5, colours[i%len(colours)], x+20, y, escape(l.name))
	}
	return b.String() + `</svg>`
}

// fit chooses the size of the plot and the ranges of its axes.
func (p *plot) fit(f frame) {
	p.frame, p.height = f, cmp.Or(p.height, plotHeight)
	p.x.fit(p.lines, func(q point) float64 { return q.x })
	p.y.fit(p.lines, func(q point) float64 { return q.y })
}

// axes draws the bands, the axes and their labels.
func (p plot) axes() string {
	const labelWidth = 44 // labels of the horizontal axis that are closer than this could overlap
	var b strings.Builder
	left, right, bottom := p.frame.left, p.frame.left+p.frame.width, marginY+p.height
	for _, band := range p.bands {
		from, _ := p.place(point{max(band.from, p.x.low), p.y.low})
		to, _ := p.place(point{min(max(band.to, band.from), p.x.high), p.y.low})
		fmt.Fprintf(&b, `<rect class="shaded" x="%.1f" y="%d" width="%.1f" height="%d"><title>%s</title></rect>`,
			from, marginY, max(to-from, 1.5), p.height, escape(band.text))
		fmt.Fprintf(&b, `<text class="mark" x="%.1f" y="%d">%s</text>`, from, marginY-5, escape(band.text))
	}
	fmt.Fprintf(&b, `<path class="axis" d="M%d %dV%dH%d"/>`, left, marginY, bottom, right)
	labelled := math.Inf(-1)
	for _, t := range p.x.ticks {
		x, _ := p.place(point{t.at, p.y.low})
		fmt.Fprintf(&b, `<path class="grid" d="M%.1f %dV%d"/>`, x, marginY, bottom)
		if x-labelled >= labelWidth {
			labelled = x
			fmt.Fprintf(&b, `<text class="x" x="%.1f" y="%d">%s</text>`, x, bottom+15, escape(t.text))
		}
	}
	for _, t := range p.y.ticks {
		_, y := p.place(point{p.x.low, t.at})
		fmt.Fprintf(&b, `<path class="grid" d="M%d %.1fH%d"/><text class="y" x="%d" y="%.1f">%s</text>`,
			left, y, right, left-6, y+4, escape(t.text))
	}
	fmt.Fprintf(&b, `<text class="x" x="%d" y="%d">%s</text><text class="y" x="%d" y="%d">%s</text>`,
		(left+right)/2, bottom+31, escape(p.x.label), left-6, marginY-10, escape(p.y.label))
	return b.String()
}

// curves draws the lines.
func (p plot) curves() string {
	var b strings.Builder
	for i, l := range p.lines {
		colour := colours[i%len(colours)]
		pen, path := "M", strings.Builder{}
		for _, q := range l.points {
			if !p.x.shows(q.x) || !p.y.shows(q.y) {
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
	}
	return b.String()
}

// shows reports whether a value has a place on the axis.
func (a axis) shows(v float64) bool {
	if a.logarithmic {
		return v > 0
	}
	return !math.IsNaN(v)
}

func escape(s string) string { return template.HTMLEscapeString(s) }

// fit sets the range of an axis from the data.
func (a *axis) fit(lines []line, of func(point) float64) {
	if a.low == 0 && a.high == 0 {
		low, high := math.Inf(1), math.Inf(-1)
		for _, l := range lines {
			for _, q := range l.points {
				if v := of(q); a.shows(v) {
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
	return humanize.Comma(int64(v))
}

// share is how far along an axis a value is, 0 to 1.
func (a axis) share(v float64) float64 {
	if a.logarithmic {
		return (math.Log(v) - math.Log(a.low)) / (math.Log(a.high) - math.Log(a.low))
	}
	return (v - a.low) / (a.high - a.low)
}

func (p plot) place(q point) (x, y float64) {
	x = float64(p.frame.left) + float64(p.frame.width)*p.x.share(q.x)
	return x, marginY + float64(p.height)*(1-p.y.share(q.y))
}
