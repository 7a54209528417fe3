// Package collectors has the metrics collectors of coordinators and volumes.
package collectors
