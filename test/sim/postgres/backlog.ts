/** What a server that hangs, or whose disk does, has still to do. Gone when its postmaster ends. */

/** Clients that wait for a commit at the most: who waits sends no other. */
const MOST_UNFLUSHED = 4;

export class Backlog {
  /** SIGINT or SIGQUIT to a postmaster that takes no signals. */
  stop: 'fast' | 'immediate' | null = null;
  /** Other signals not taken yet, and questions that lie in the sockets. */
  unread: (() => void)[] = [];
  /** Work of its own that was due meanwhile. */
  held: (() => void)[] = [];
  /** Commits whose WAL is not on the disk. */
  unflushed: (readonly [write: number, size: number])[] = [];

  commit(write: number, size: number): void {
    if (this.unflushed.length < MOST_UNFLUSHED) this.unflushed.push([write, size]);
  }

  clear(): void {
    this.stop = null;
    this.unread = [];
    this.held = [];
    this.unflushed = [];
  }
}
