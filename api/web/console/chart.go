package console

import (
	"fmt"
	"math"
	"strings"
	"time"

	"vertebra/api/web"
)

// The plot area, in per cent of the chart. The template repeats these values.
const (
	plotLeft, plotWidth = 16.0, 84.0
	plotTop, plotHeight = 8.0, 80.0
)

// chart is three lines over time on a logarithmic scale. Its paths are in a box of 1000 by 1000.
type chart struct {
	Title string
	// Description is the chart's text alternative.
	Description   string
	Lines         []line
	Levels, Times []tick
	// Fault is where the shading begins and FaultWidth how wide it is; both are empty without one.
	Fault, FaultWidth string
}

type line struct{ Class, Name, Path string }

// tick is a label of an axis at a place in per cent.
type tick struct{ At, Label, Anchor string }

func percent(value float64) string { return fmt.Sprintf("%.1f%%", value) }

// charts draws rate and latency over the window that ends now.
func charts(points []point, now time.Time, window, lostFor time.Duration) []chart {
	draw := func(title string, value func(p point, kind int) float64, write func(float64) string) chart {
		c := chart{Title: title, Description: title + "."}
		least, most := math.Inf(1), 0.0
		for kind := range kinds {
			highest := 0.0
			for _, p := range points {
				if v := value(p, kind); v > 0 {
					least, highest = min(least, v), max(highest, v)
				}
			}
			most = max(most, highest)
			if highest > 0 {
				c.Description += fmt.Sprintf(" %s up to %s.", kinds[kind].Name, write(highest))
			}
		}
		low := math.Floor(math.Log10(least))
		high := max(math.Ceil(math.Log10(most)), low+2)
		for power := low; power <= high; power++ {
			c.Levels = append(c.Levels, tick{At: percent(plotTop + plotHeight*(high-power)/(high-low)), Label: write(math.Pow(10, power))})
		}
		for i, anchor := range []string{"start", "middle", "end"} {
			c.Times = append(c.Times, tick{percent(plotLeft + plotWidth*float64(i)/2), now.Add(-window * time.Duration(2-i) / 2).UTC().Format("15:04"), anchor})
		}
		for kind := range kinds {
			var path strings.Builder
			drawing := false // a line breaks where there were no calls: a logarithmic scale has no zero
			for _, p := range points {
				v := value(p, kind)
				if v > 0 {
					x, y := max(1000-1000*now.Sub(p.at).Seconds()/window.Seconds(), 0), 1000*(high-math.Log10(v))/(high-low)
					if !drawing { // from the start of the point's interval, so that a lone point shows
						fmt.Fprintf(&path, "M%.0f %.0f", max(x-max(1000*sampleEvery.Seconds()/window.Seconds(), 5), 0), y)
					}
					fmt.Fprintf(&path, "L%.0f %.0f", x, y)
				}
				drawing = v > 0
			}
			c.Lines = append(c.Lines, line{kinds[kind].Class, kinds[kind].Name, path.String()})
		}
		if lostFor > 0 {
			width := plotWidth * min(lostFor.Seconds()/window.Seconds(), 1)
			c.Fault, c.FaultWidth = percent(plotLeft+plotWidth-width), percent(width)
		}
		return c
	}
	for _, p := range points {
		if p.calls > 0 {
			return []chart{
				draw("Requests per second", func(p point, kind int) float64 { return p.rate[kind] }, web.Figure),
				draw("Latency, p99", func(p point, kind int) float64 { return max(p.p99[kind], min(p.rate[kind], 1e-4)) }, web.Latency),
			}
		}
	}
	return nil
}
