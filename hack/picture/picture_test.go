//go:build linux && (integration || slow)

package main

import (
	"bytes"
	"encoding/xml"
	"errors"
	"image"
	"image/color"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestSelectPictures(t *testing.T) {
	if onHost, inLab, err := selectPictures(nil); err != nil || len(onHost)+len(inLab) != len(pictures) {
		t.Errorf("selectPictures(nil) = %v, %v, %v; want all pictures", onHost, inLab, err)
	}
	onHost, inLab, err := selectPictures([]string{"dashboard", "monitor"})
	if err != nil || len(onHost) != 0 || len(inLab) != 2 || inLab[1].name() != "dashboard" {
		t.Errorf("selectPictures() = %v, %v, %v; want the monitor and then the dashboard", onHost, inLab, err)
	}
	if _, _, err := selectPictures([]string{"drill", "dril"}); err == nil {
		t.Error("an unknown name is not an error")
	}
}

func TestTrimBottomKeepsAMargin(t *testing.T) {
	for lastRow, want := range map[int]int{9: 10 + bottomMargin, 98: 100} {
		page := image.NewGray(image.Rect(0, 0, 4, 100))
		page.Set(2, lastRow, color.White)
		if got := trimBottom(page).Bounds().Dy(); got != want {
			t.Errorf("content up to row %d: height = %d; want %d", lastRow, got, want)
		}
	}
}

func TestCommittedPicturesAreSmallAndSelfContained(t *testing.T) {
	const maxSize = 150_000
	for _, p := range pictures {
		t.Run(p.file, func(t *testing.T) {
			data, err := os.ReadFile(filepath.Join("../..", directory, p.file))
			if err != nil {
				t.Fatal(err)
			}
			if len(data) > maxSize {
				t.Errorf("size = %d bytes; want at most %d", len(data), maxSize)
			}
			if filepath.Ext(p.file) == ".svg" {
				checkSVG(t, data)
			}
		})
	}
}

// checkSVG checks that GitHub can render the image, which must be well-formed and reference no external files.
func checkSVG(t *testing.T, data []byte) {
	t.Helper()
	for _, reference := range []string{"href", "url(", "@import", "<script", "<image"} {
		if bytes.Contains(data, []byte(reference)) {
			t.Errorf("the image contains %s", reference)
		}
	}
	for d := xml.NewDecoder(bytes.NewReader(data)); ; {
		if _, err := d.Token(); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			t.Fatal(err)
		}
	}
}
