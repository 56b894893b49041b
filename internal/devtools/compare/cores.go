package main

import "fmt"

// CoreSplit assigns the logical cores to the two sides, so that a higher offered rate takes no CPU
// time from the servers. Both lists are empty if the cores cannot be split.
type CoreSplit struct {
	Servers   []int `json:"servers"`
	Generator []int `json:"generator"`
}

func splitCores(cores []int) CoreSplit {
	half := len(cores) / 2
	if half == 0 {
		return CoreSplit{}
	}
	return CoreSplit{Servers: cores[:half], Generator: cores[half:]}
}

func (s CoreSplit) String() string {
	if len(s.Servers) == 0 {
		return "the generator takes CPU time from the servers, because separating them needs Linux and two cores"
	}
	return fmt.Sprintf("the servers share %v, and the generator has %v", s.Servers, s.Generator)
}
