// Keys, zoom and copying. The pages also work without this script.
