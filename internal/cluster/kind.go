package cluster

import (
	"context"
	"errors"
	"strings"
)

// Kind says what a request between nodes is about. The numbers are on the wire: they stay, also when their message
// goes.
//
// A new kind gets a number here and an endpoint in the package that serves it: see package rpc.
// An older node rejects a kind that it does not know: see [IsUnknownKind].
type Kind uint8

// The ring, served by membership, and documents, served by gossip. Hellos, first rings and joins are answered to anybody.
const (
	KindHello    Kind = 1 // who are you, and what do you know?
	KindForm     Kind = 2 // promise a first ring
	KindDocument Kind = 3 // a whole document: the ring, or the bucket properties
	KindPush     Kind = 4 // a change of a document
	KindJoin     Kind = 5 // a node wants to be a member
	KindBallot   Kind = 6 // a step of the decision which ring comes next
	KindDone     Kind = 7 // what does the next ring wait for?
	KindReplace  Kind = 8 // a member tells a waiting node which member to replace
)

// Requests of clients, served by replica.
const (
	KindRead    Kind = 16 // a replica's copy, or its digest
	KindMerge   Kind = 17 // an object for a replica
	KindForward Kind = 18 // a put that the receiver is to coordinate
)

// Questions of one node to another, served by node.
const (
	KindBucketEmpty Kind = 32
	KindBehind      Kind = 33 // who lacks writes, and how do your copies stand?
	KindOwners      Kind = 34 // who owns what?
	KindReport      Kind = 35 // how are you?
	KindTell        Kind = 36 // what did you do lately? For the page
)

// An exchange between two owners, served by antientropy.
const (
	KindRoots    Kind = 40 // compare roots: begins an exchange
	KindBranches Kind = 41 // hashes of all branches
	KindLeaves   Kind = 42 // hashes of the leaves of some branches
	KindKeys     Kind = 43 // a page of keys with their digests or objects
	KindFetch    Kind = 44 // objects by name
	KindRescan   Kind = 45 // a difference that no key shows: scan these partitions again
	KindDirty    Kind = 46 // marks handed over to an owner
	KindEnd      Kind = 47 // the exchange is over
)

const (
	KindItems Kind = 48 // a batch of objects, served by transfer
	KindHas   Kind = 49 // which of these versions does an owner have? Served by strays
	KindPage  Kind = 56 // a page of a list, served by listing
)

// Reaping, served by reap.
const (
	KindReapStep    Kind = 57 // a step of a round that all members take
	KindReapBarrier Kind = 58 // comes after all earlier requests of its sender
	KindReapVouch   Kind = 59 // does an owner have these very records?
	KindReapDrop    Kind = 60 // they may go
	KindReapNumbers Kind = 61 // the reap numbers of all partitions
	KindReapWitness Kind = 62 // what does an owner know of these keys?
	KindTombstones  Kind = 63 // how many are there?
)

// Backups and restores, served by backup.
const (
	KindBackupStanding Kind = 64 // how does your copy of a partition stand, and for whom do you keep hints of it?
	KindBackupScan     Kind = 65 // the next objects of a partition
	KindBackupCopies   Kind = 66 // objects by name
	KindBackupItems    Kind = 67 // as KindItems, without a pace
)

// The scrub, served by node. Both are answered with its state.
const (
	KindScrub    Kind = 72 // how far are you?
	KindScrubNow Kind = 73 // make a round now
)

// KindTrace says which span a request that follows belongs to. It is served by tracing.
const KindTrace Kind = 80

// Call asks a member, named by its uuid, and waits for the answer until ctx ends. Neither side changes the payload
// afterwards.
type Call func(ctx context.Context, member string, kind Kind, payload []byte) ([]byte, error)

// CallAddr asks the node whose peer port is at addr, whichever that is, and waits for its answer, at most until ctx
// ends. Its error wraps [ErrDuplicate] if another process with this node's uuid listens there, [ErrSelf] if the
// address leads back to this process, and [ErrRefused] if the node there answers this kind only to its own cluster.
type CallAddr func(ctx context.Context, addr string, kind Kind, payload []byte) ([]byte, error)

// ErrUnknownKind is wrapped by the error with which a node rejects a [Kind] that it does not serve. Its text is part of
// the protocol: releases 0.1.0 and 0.2.0 send it, and 0.2.0 searches responses for it.
var ErrUnknownKind = errors.New("unknown request kind")

// IsUnknownKind reports whether a call failed because the other node is too old to serve its kind. The error of another node
// arrives only as text, so this is the one place that compares the text.
func IsUnknownKind(err error) bool {
	return err != nil && strings.Contains(err.Error(), ErrUnknownKind.Error())
}

// ErrDuplicate ends a node. The texts begin with what they began with in the first version.
var (
	ErrDuplicate = errors.New("gossip: another live process has this node's uuid, probably because the data directory was copied; " +
		"stop that process, or give this node an empty data directory")
	ErrSelf    = errors.New("gossip: the address belongs to this node itself")
	ErrRefused = errors.New("the request is only accepted from members of the same cluster")
)

// ErrNotPeer means that an address accepts connections but does not respond as a node's peer port does.
var ErrNotPeer = errors.New("the address is not a peer port")
