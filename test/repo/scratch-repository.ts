/** A git repository in a temporary folder, whose commits have chosen times. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';

export class ScratchRepository {
  readonly root = mkdtempSync(join(tmpdir(), 'tenure-repository-'));
  #hour = 0;

  constructor() {
    this.git('init');
    this.git('config', 'maintenance.auto', 'false');
  }

  git(...args: readonly string[]): string {
    const date = new Date(Date.UTC(2020, 0) + this.#hour * 3_600_000).toISOString();
    const env = { PATH: process.env.PATH, GIT_AUTHOR_DATE: date, GIT_COMMITTER_DATE: date };
    const identity = ['-c', 'user.name=Test', '-c', 'user.email=test@example.com'];
    const options = { cwd: this.root, env, encoding: 'utf8', stdio: 'pipe' } as const;
    return execFileSync('git', [...identity, ...args], options).trim();
  }

  write(path: string, text: string, mode = 0o644): void {
    mkdirSync(dirname(join(this.root, path)), { recursive: true });
    writeFileSync(join(this.root, path), text, { mode });
  }

  /** Changes `files`, and commits the whole work tree. */
  commit(hour: number, ...files: readonly string[]): void {
    this.#hour = hour;
    for (const file of files) this.write(file, `${file} at ${hour}`);
    this.git('add', '--all');
    this.pad(1, hour);
  }

  pad(commits: number, hour: number): void {
    this.#hour = hour;
    for (let made = 0; made < commits; made++) this.git('commit', '--allow-empty', '-m', 'Change');
  }

  remove(): void {
    rmSync(this.root, { recursive: true, force: true });
  }
}
