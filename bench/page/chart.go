package page

import (
	"fmt"
	"strings"
)

// Series is a named line of a chart. X and Y have the same length.
type Series struct {
	Name string
	X, Y []float64
}

// LineChart returns an SVG file that shows the series over a logarithmic vertical axis.
func LineChart(title, xLabel, yLabel string, all []Series) string {
	p := plot{title: title, x: axis{label: xLabel}, y: axis{label: yLabel, logarithmic: true}}
	for _, s := range all {
		l := line{name: s.Name, dots: true}
		for i := range s.X {
			l.points = append(l.points, point{s.X[i], s.Y[i]})
		}
		p.lines = append(p.lines, l)
	}
	return standalone(p.svg())
}

// Bar is one bar of a chart. Adjacent bars with the same Group stand under one heading, and bars with the same Name
// have the same colour.
type Bar struct {
	Group, Name string
	Value       float64
}

// BarChart returns an SVG file with horizontal bars. Each group has its own scale, which starts at zero.
func BarChart(title string, bars []Bar) string {
	const left, longest, pitch = 280, 580, 20
	largest, colourOf := map[string]float64{}, map[string]string{}
	for _, bar := range bars {
		largest[bar.Group] = max(largest[bar.Group], bar.Value, 1e-9)
		if colourOf[bar.Name] == "" {
			colourOf[bar.Name] = colours[len(colourOf)%len(colours)]
		}
	}
	var b strings.Builder
	y := pitch
	for i, bar := range bars {
		if i == 0 || bars[i-1].Group != bar.Group {
			y += pitch * 3 / 2
			fmt.Fprintf(&b, `<text class="group" x="%d" y="%d">%s</text>`, left, y, escape(bar.Group))
		}
		y += pitch
		width := longest * bar.Value / largest[bar.Group]
		fmt.Fprintf(&b, `<text class="y" x="%d" y="%d">%s</text>`, left-8, y, escape(bar.Name))
		fmt.Fprintf(&b, `<rect x="%d" y="%d" width="%.1f" height="15" fill="%s"/>`, left, y-12, width, colourOf[bar.Name])
		fmt.Fprintf(&b, `<text x="%.1f" y="%d">%s</text>`+"\n", left+width+6, y, Figure(bar.Value))
	}
	return standalone(fmt.Sprintf(`<svg viewBox="0 0 %d %d" role="img" aria-label="%s"><text class="title" x="%d" y="18">%[3]s</text>%[5]s</svg>`,
		plotWidth+marginX+20, y+pitch, escape(title), marginX, b.String()))
}

// Figure formats a measurement with a precision that suits its size: 0.25, 12.3 or 1,234.
func Figure(v float64) string {
	switch {
	case v < 9.995:
		return fmt.Sprintf("%.2f", v)
	case v < 99.95:
		return fmt.Sprintf("%.1f", v)
	}
	return number(roughly(v))
}

// standalone turns an inline drawing into a file. It replaces the classes of the report's style sheet with attributes,
// which a content security policy cannot block, and adds a background for dark pages.
func standalone(svg string) string {
	opening, rest, _ := strings.Cut(svg, ">")
	return opening + ` xmlns="http://www.w3.org/2000/svg" font-family="system-ui, sans-serif" font-size="13" fill="#1c2024">` +
		`<rect width="100%" height="100%" fill="#fff"/>` + strings.NewReplacer(
		`class="title"`, `font-size="15" font-weight="600"`,
		`class="group"`, `font-weight="600"`,
		`class="x"`, `text-anchor="middle"`,
		`class="y"`, `text-anchor="end"`,
		`class="axis"`, `stroke="#60666c" fill="none"`,
		`class="grid"`, `stroke="#e8ebed" fill="none"`,
		`class="line"`, `stroke-width="2" fill="none"`,
	).Replace(rest) + "\n"
}
