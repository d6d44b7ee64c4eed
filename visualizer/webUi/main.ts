/** The entry point of the web UI. */
import { mount } from 'svelte';
import App from './App.svelte';
import './style.css';

const target = document.getElementById('app');
if (target !== null) mount(App, { target });
