// Prints the CPU quota that the Go runtime has found. Since Go 1.25 the runtime keeps that file open, to follow changes.
// GOMAXPROCS cannot show the quota on a machine with one or two CPUs.
package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

func main() {
	descriptors, _ := filepath.Glob("/proc/self/fd/*")
	for _, descriptor := range descriptors {
		path, _ := os.Readlink(descriptor)
		if name := filepath.Base(path); name == "cpu.max" || name == "cpu.cfs_quota_us" {
			content, _ := os.ReadFile(path)
			fmt.Println("Go quota:", strings.Fields(string(content))[0])
		}
	}
}
