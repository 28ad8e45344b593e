package recordview

import (
	"fmt"
	"image"
	"image/draw"
	"strings"
	"testing"

	qr "github.com/piglig/go-qr"
)

// The test paints the page's SVG path and scans the image. The longest card must fit in version 22, of 105 modules.
func TestCertificateScans(t *testing.T) {
	const scale = 3
	c := readCertificate(strings.Repeat("-.A_z", 239))
	picture := image.NewGray(image.Rect(0, 0, c.Size*scale, c.Size*scale))
	draw.Draw(picture, picture.Bounds(), image.White, image.Point{}, draw.Src)
	for _, stroke := range strings.Split(c.Path, "M")[1:] {
		var x, y, length int
		if _, err := fmt.Sscanf(stroke, "%d %d.5h%d", &x, &y, &length); err != nil {
			t.Fatal(err)
		}
		draw.Draw(picture, image.Rect(x*scale, y*scale, (x+length)*scale, (y+1)*scale), image.Black, image.Point{}, draw.Src)
	}
	text, err := qr.Decode(picture)
	if err != nil || text != "shc:/"+strings.Repeat("0001205077", 239) || c.Size != 105+2*quietZone {
		t.Errorf("a code of %d modules reads as %.40q: %v", c.Size, text, err)
	}
}
