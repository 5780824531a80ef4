//go:build linux

package main

import (
	"bytes"
	"context"
	"fmt"
	"image"
	"image/draw"
	"image/png"
	"os"
	"os/exec"
	"path/filepath"
)

const browser = "chromium"

// Sizes in pixels.
const (
	pageWidth     = 960
	reportHeight  = 880 // ends below the caption of the first chart
	monitorHeight = 1200
	bottomMargin  = 16
)

func drawReport(ctx context.Context) ([]byte, error) {
	page, err := vipctl(ctx, "runs", "show", "last", "-o", "html")
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "report")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	path := filepath.Join(dir, "report.html")
	if err := os.WriteFile(path, page, 0o600); err != nil {
		return nil, err
	}
	return takeScreenshot(ctx, "file://"+path, reportHeight)
}

func drawMonitor(ctx context.Context) ([]byte, error) {
	return takeScreenshot(ctx, monitorURL, monitorHeight)
}

// takeScreenshot returns a PNG image of the top of a page.
func takeScreenshot(ctx context.Context, url string, maxHeight int) ([]byte, error) {
	dir, err := os.MkdirTemp("", "screenshot")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	path := filepath.Join(dir, "page.png")
	// Chromium's sandbox refuses to run as root. Subpixel text would have color fringes when a browser scales the image.
	cmd := exec.CommandContext(ctx, browser, "--headless", "--no-sandbox", "--disable-lcd-text", "--hide-scrollbars",
		"--user-data-dir="+dir, fmt.Sprintf("--window-size=%d,%d", pageWidth, maxHeight), "--screenshot="+path, url)
	if output, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", browser, err, output)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	page, err := png.Decode(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	var trimmed bytes.Buffer
	encoder := png.Encoder{CompressionLevel: png.BestCompression}
	err = encoder.Encode(&trimmed, trimBottom(page))
	return trimmed.Bytes(), err
}

// trimBottom removes the empty part of the window below a short page.
func trimBottom(page image.Image) image.Image {
	bounds := page.Bounds()
	end := bounds.Max.Y
	for end > bounds.Min.Y && isBlankRow(page, end-1) {
		end--
	}
	bounds.Max.Y = min(bounds.Max.Y, end+bottomMargin)
	trimmed := image.NewRGBA(bounds)
	draw.Draw(trimmed, bounds, page, bounds.Min, draw.Src)
	return trimmed
}

func isBlankRow(page image.Image, y int) bool {
	bounds := page.Bounds()
	for x := bounds.Min.X; x < bounds.Max.X; x++ {
		if page.At(x, y) != page.At(bounds.Min.X, y) {
			return false
		}
	}
	return true
}
