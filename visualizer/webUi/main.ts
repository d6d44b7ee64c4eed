/** The entry point of the web UI. */
import { mount } from 'svelte';
import App from './App.svelte';
import { guardAgainstDoubleClicks } from './doubleClicks.ts';
import './style.css';

guardAgainstDoubleClicks();
const target = document.getElementById('app');
if (target !== null) mount(App, { target });
