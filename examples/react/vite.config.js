import react from '@vitejs/plugin-react';
import { defineConfig } from 'vite';

// This example uses the backend and the style sheet of the plain chat. WebSocket connections go through that backend too.
const chat = 'http://127.0.0.1:8080';

export default defineConfig({
  plugins: [react()],
  server: { proxy: { '/v1': { target: chat, ws: true }, '/token': chat, '/messages': chat, '/style.css': chat } },
});
