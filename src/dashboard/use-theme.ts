import { useEffect, useLayoutEffect, useState } from 'preact/hooks';
import { storage } from './storage.ts';

export type Theme = 'light' | 'dark';

const STORAGE_KEY = 'tenure-theme';
const prefersDark = matchMedia('(prefers-color-scheme: dark)');
const systemTheme = (): Theme => (prefersDark.matches ? 'dark' : 'light');

function preferredTheme(): Theme {
  const stored = storage('localStorage')?.getItem(STORAGE_KEY);
  return stored === 'light' || stored === 'dark' ? stored : systemTheme();
}

/** Follows the system's theme unless the user has chosen the other one. */
export function useTheme(): readonly [theme: Theme, choose: (theme: Theme) => void] {
  const [theme, setTheme] = useState(preferredTheme);
  useEffect(() => {
    const follow = (): void => setTheme(preferredTheme());
    prefersDark.addEventListener('change', follow);
    return () => prefersDark.removeEventListener('change', follow);
  }, []);
  useLayoutEffect(() => {
    document.documentElement.dataset.theme = theme;
  }, [theme]);
  const choose = (chosen: Theme): void => {
    setTheme(chosen);
    if (chosen === systemTheme()) storage('localStorage')?.removeItem(STORAGE_KEY);
    else storage('localStorage')?.setItem(STORAGE_KEY, chosen);
  };
  return [theme, choose];
}
