package page

import (
	"encoding/xml"
	"slices"
	"strings"
	"testing"
)

type drawing struct {
	XMLName xml.Name `xml:"http://www.w3.org/2000/svg svg"`
	Texts   []string `xml:"text"`
	Rects   []struct {
		Width string `xml:"width,attr"`
	} `xml:"rect"`
}

func parseDrawing(t *testing.T, svg string) (d drawing) {
	t.Helper()
	if err := xml.Unmarshal([]byte(svg), &d); err != nil || strings.Contains(svg, `class="`) {
		t.Fatalf("not a standalone drawing: %v\n%s", err, svg)
	}
	return d
}

func TestBarsAreProportionalWithinAGroup(t *testing.T) {
	d := parseDrawing(t, BarChart("title", []Bar{{"reads", "a", 4000}, {"reads", "b", 1000}, {"writes", "a", 7}, {"none", "a", 0}}))
	var widths []string
	for _, r := range d.Rects[1:] {
		widths = append(widths, r.Width)
	}
	if want := []string{"580.0", "145.0", "580.0", "0.0"}; !slices.Equal(widths, want) {
		t.Errorf("widths = %v, want %v", widths, want)
	}
}

func TestChartLabelsStayText(t *testing.T) {
	const label = `<b class="x"> & more`
	for _, svg := range []string{
		BarChart(label, []Bar{{label, label, 1}}),
		LineChart(label, label, label, []Series{{label, []float64{1, 2}, []float64{3, 4}}}),
	} {
		if d := parseDrawing(t, svg); !slices.Contains(d.Texts, label) {
			t.Errorf("texts = %q, want %q among them", d.Texts, label)
		}
	}
}

func TestFigure(t *testing.T) {
	for v, want := range map[float64]string{0.254: "0.25", 9.999: "10.0", 12.34: "12.3", 99.99: "100", 1234.5: "1,235"} {
		if got := Figure(v); got != want {
			t.Errorf("Figure(%v) = %s, want %s", v, got, want)
		}
	}
}
